// Preloaded into a node: shifts its wall clock and fails its syncs, as the file in SYSTEM_TEST_MACHINE says.
// The file holds two 64-bit integers: the offset in seconds, and whether syncs fail.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

static volatile int64_t *machine;
static int (*real_clock)(clockid_t, struct timespec *);

__attribute__((constructor)) static void start(void) {
    real_clock = dlsym(RTLD_NEXT, "clock_gettime");
    int file = open(getenv("SYSTEM_TEST_MACHINE"), O_RDONLY | O_CLOEXEC);
    machine = mmap(NULL, 2 * sizeof *machine, PROT_READ, MAP_SHARED, file, 0);
    if (machine == MAP_FAILED) abort();
}

int clock_gettime(clockid_t clock, struct timespec *time) {
    // The allocator reads the time before any constructor has run.
    if (!machine) return syscall(SYS_clock_gettime, clock, time);
    int result = real_clock(clock, time);
    if (clock == CLOCK_REALTIME) time->tv_sec += machine[0];
    return result;
}

int fdatasync(int file) {
    if (!machine[1]) return syscall(SYS_fdatasync, file);
    errno = EIO;
    return -1;
}
