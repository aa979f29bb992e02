/* This library steps the clock by 30 days while the directory FLAGS has the file "ahead" or "behind". */
#include <errno.h>
#include <sys/time.h>
#include <time.h>
#include <unistd.h>

static int exists(const char *path) { return access(path, F_OK) == 0; }

/* PostgreSQL reads the time of a commit with this function. */
int gettimeofday(struct timeval *now, void *zone) {
  struct timespec real;
  int saved = errno;
  clock_gettime(CLOCK_REALTIME, &real);
  now->tv_sec = real.tv_sec + (exists(FLAGS "/ahead") - exists(FLAGS "/behind")) * 30 * 86400;
  now->tv_usec = real.tv_nsec / 1000;
  errno = saved;
  return 0;
}
