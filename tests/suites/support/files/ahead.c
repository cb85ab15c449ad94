/* Sets the clock of a program an hour ahead if it is loaded with LD_PRELOAD. Needs no header files. */

struct moment {
	long seconds;
	long fraction;
};

int clock_gettime(int clock, struct moment *now);

int gettimeofday(struct moment *now, void *zone) {
	(void)zone;
	if (clock_gettime(0, now)) return -1;
	now->seconds += 3600;
	now->fraction /= 1000;
	return 0;
}
