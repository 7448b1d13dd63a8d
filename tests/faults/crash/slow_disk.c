/* Loaded before libc (LD_PRELOAD): a disk that takes SLOW_SYNC_US microseconds longer for each sync. */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <stdlib.h>
#include <unistd.h>

static int slow(int fd, const char *name) {
    const char *micros = getenv("SLOW_SYNC_US");
    usleep(micros ? (useconds_t)atoi(micros) : 0);
    return ((int (*)(int))dlsym(RTLD_NEXT, name))(fd);
}

int fsync(int fd) { return slow(fd, "fsync"); }
int fdatasync(int fd) { return slow(fd, "fdatasync"); }
