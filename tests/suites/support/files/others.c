/* A Redis module without commands, for tests that load one. Needs no header files. */

typedef int (*get_function)(const char *name, void *function);

int RedisModule_OnLoad(void *context, void **arguments, int count) {
	get_function get = *(get_function *)context;
	void (*set_attributes)(void *context, const char *name, int version, int api_version);
	(void)arguments;
	(void)count;
	if (get("RedisModule_SetModuleAttribs", &set_attributes)) return 1;
	set_attributes(context, "others", 1, 1);
	return 0;
}
