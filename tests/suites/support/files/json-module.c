/* A module with the name of Redis's JSON module. `JSON.SET KEY` stores a value of its own type. */
#include <stdint.h>

enum { WRITE = 2 };

static int (*get_api)(const char *, void *);
static void *type;

static void *lookup(const char *name) {
    void *function;
    get_api(name, &function);
    return function;
}

#define API(name, ...) ((void *(*)(__VA_ARGS__))lookup("RedisModule_" #name))

static void *load(void) { return &type; }
static void ignore(void) {}

static int set(void *context, void **argv) {
    void *key = API(OpenKey, void *, void *, int)(context, argv[1], WRITE);
    API(ModuleTypeSetValue, void *, void *, void *)(key, type, &type);
    API(CloseKey, void *)(key);
    API(ReplyWithNull, void *)(context);
    return 0;
}

int RedisModule_OnLoad(void **context) {
    struct {
        uint64_t version;
        void *load, *save, *rewrite, *memory_usage, *digest, *free;
    } methods = {1, load, ignore, ignore, 0, 0, ignore};
    get_api = context[0];
    API(SetModuleAttribs, void *, char *, int, int)(context, "ReJSON", 1, 1);
    type = API(CreateDataType, void *, char *, int, void *)(context, "ReJSON-RL", 0, &methods);
    API(CreateCommand, void *, char *, void *, char *, int, int, int)(
        context, "JSON.SET", set, "write", 1, 1, 1);
    return 0;
}
