// `delay DEVICE MICROSECONDS` returns each packet of a TUN device to the kernel after a delay. Many kernels lack netem.
#define _GNU_SOURCE
#include <err.h>
#include <fcntl.h>
#include <linux/if_tun.h>
#include <net/if.h>
#include <poll.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <time.h>
#include <unistd.h>

enum { PACKETS_MAX = 8192, MTU = 1500, MILLION = 1000000 };

static struct packet {
    int64_t due_us;
    ssize_t length;
    char bytes[MTU];
} queue[PACKETS_MAX];

static int64_t now_us(void) {
    struct timespec time;
    clock_gettime(CLOCK_MONOTONIC, &time);
    return time.tv_sec * MILLION + time.tv_nsec / 1000;
}

int main(int count, char **words) {
    if (count != 3) errx(2, "usage: delay DEVICE MICROSECONDS");
    struct ifreq device = {.ifr_flags = IFF_TUN | IFF_NO_PI};
    strncpy(device.ifr_name, words[1], IFNAMSIZ - 1);
    struct pollfd tun = {.fd = open("/dev/net/tun", O_RDWR), .events = POLLIN};
    if (tun.fd < 0 || ioctl(tun.fd, TUNSETIFF, &device)) err(1, "/dev/net/tun");
    for (int64_t delay_us = atoll(words[2]), sent = 0, received = 0;;) {
        struct packet *oldest = &queue[sent % PACKETS_MAX], *next = &queue[received % PACKETS_MAX];
        int64_t wait_us = sent < received ? oldest->due_us - now_us() : MILLION;
        if (wait_us <= 0) {
            if (write(tun.fd, oldest->bytes, oldest->length) < 0) err(1, "write");
            sent++;
        } else if (ppoll(&tun, 1, &(struct timespec){wait_us / MILLION, wait_us % MILLION * 1000}, NULL) > 0) {
            if (received - sent == PACKETS_MAX) errx(1, "over %d packets are in flight", PACKETS_MAX);
            if ((next->length = read(tun.fd, next->bytes, MTU)) < 0) err(1, "read");
            next->due_us = now_us() + delay_us;
            received++;
        }
    }
}
