// Preloaded into a node: shifts its wall clock, and fails or slows its disk, as the file in SYSTEM_TEST_MACHINE says.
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

static volatile struct {
    int64_t clock_offset_s, fails_syncs, sync_delay_ms, read_delay_ms, delayed_calls;
} *machine;
static int (*real_clock)(clockid_t, struct timespec *);

__attribute__((constructor)) static void start(void) {
    real_clock = dlsym(RTLD_NEXT, "clock_gettime");
    int file = open(getenv("SYSTEM_TEST_MACHINE"), O_RDWR | O_CLOEXEC);
    machine = mmap(NULL, sizeof *machine, PROT_READ | PROT_WRITE, MAP_SHARED, file, 0);
    if (machine == MAP_FAILED) abort();
}

int clock_gettime(clockid_t clock, struct timespec *time) {
    // The allocator reads the time before any constructor has run.
    if (!machine) return syscall(SYS_clock_gettime, clock, time);
    int result = real_clock(clock, time);
    if (clock == CLOCK_REALTIME) time->tv_sec += machine->clock_offset_s;
    return result;
}

static void delay(int64_t ms) {
    if (!ms) return;
    __sync_fetch_and_add(&machine->delayed_calls, 1);
    struct timespec left = {ms / 1000, ms % 1000 * 1000000};
    while (nanosleep(&left, &left) && errno == EINTR) {}
}

int fdatasync(int file) {
    delay(machine->sync_delay_ms);
    if (!machine->fails_syncs) return syscall(SYS_fdatasync, file);
    errno = EIO;
    return -1;
}

int fsync(int file) {
    delay(machine->sync_delay_ms);
    return syscall(SYS_fsync, file);
}

ssize_t pread(int file, void *bytes, size_t count, off_t offset) {
    if (machine) delay(machine->read_delay_ms);
    return syscall(SYS_pread64, file, bytes, count, offset);
}

ssize_t pread64(int file, void *bytes, size_t count, off64_t offset) {
    return pread(file, bytes, count, offset);
}
