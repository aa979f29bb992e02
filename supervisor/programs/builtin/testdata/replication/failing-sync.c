// Makes the next sync of a binary log fail after a test has created the file fail-NAME beside it.
#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>

int fdatasync(int fd) {
  char link[64], path[4096] = "", trigger[4200];
  snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
  const char *name = readlink(link, path, sizeof path - 1) > 0 ? strstr(path, "binlog.0") : NULL;
  if (name && sprintf(trigger, "fail-%s", name) > 0 && unlink(trigger) == 0) {
    errno = EIO;
    return -1;
  }
  return syscall(SYS_fdatasync, fd);
}
