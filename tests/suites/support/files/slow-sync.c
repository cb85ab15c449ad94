/* Delays each sync of a program by DELAY_US while the file FLAG exists, if it is loaded with LD_PRELOAD.
 * Needs no header files. */

#define RTLD_NEXT ((void *)-1L)
#ifndef DELAY_US
#define DELAY_US 1500000
#endif

int access(const char *path, int mode);
int usleep(unsigned microseconds);
void *dlsym(void *library, const char *name);

static int delayed(const char *name, int file) {
	int (*sync)(int) = dlsym(RTLD_NEXT, name);
	if (access(FLAG, 0) == 0) usleep(DELAY_US);
	return sync(file);
}

int fsync(int file) { return delayed("fsync", file); }

int fdatasync(int file) { return delayed("fdatasync", file); }
