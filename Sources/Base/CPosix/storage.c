#define _GNU_SOURCE
#include "include/CPosixStorage.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <netdb.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

int cposix_unnamed_file(const char *folder) {
    int file = open(folder, O_TMPFILE | O_RDWR | O_CLOEXEC, 0600);
    if (file >= 0 || (errno != EOPNOTSUPP && errno != EISDIR)) return file;
    // Some file systems only have files with names.
    char path[PATH_MAX];
    snprintf(path, sizeof path, "%s/isthmus-%s", folder, "XX" "XX" "XX");
    file = mkostemp(path, O_CLOEXEC);
    if (file >= 0) unlink(path);
    return file;
}

static const uint64_t P1 = 0x9E3779B185EBCA87, P2 = 0xC2B2AE3D27D4EB4F, P3 = 0x165667B19E3779F9,
                      P4 = 0x85EBCA77C2B2AE63, P5 = 0x27D4EB2F165667C5;

static inline uint64_t rotated(uint64_t bits, int count) { return bits << count | bits >> (64 - count); }

static inline uint64_t mixed(uint64_t sum, uint64_t input) { return rotated(sum + input * P2, 31) * P1; }

static inline uint64_t load(const uint8_t *bytes, size_t count) {
    uint64_t value = 0;
    memcpy(&value, bytes, count);
    return value;
}

uint64_t cposix_checksum(const void *bytes, size_t count, uint64_t seed) {
    const uint8_t *next = bytes;
    size_t left = count;
    uint64_t sum = seed + P5;
    if (left >= 32) {
        uint64_t a = seed + P1 + P2, b = seed + P2, c = seed, d = seed - P1;
        for (; left >= 32; left -= 32, next += 32) {
            a = mixed(a, load(next, 8));
            b = mixed(b, load(next + 8, 8));
            c = mixed(c, load(next + 16, 8));
            d = mixed(d, load(next + 24, 8));
        }
        sum = rotated(a, 1) + rotated(b, 7) + rotated(c, 12) + rotated(d, 18);
        const uint64_t lanes[] = {a, b, c, d};
        for (int lane = 0; lane < 4; lane++) sum = (sum ^ mixed(0, lanes[lane])) * P1 + P4;
    }
    sum += count;
    for (; left >= 8; left -= 8, next += 8) sum = rotated(sum ^ mixed(0, load(next, 8)), 27) * P1 + P4;
    for (; left >= 4; left -= 4, next += 4) sum = rotated(sum ^ load(next, 4) * P1, 23) * P2 + P3;
    for (; left >= 1; left -= 1, next += 1) sum = rotated(sum ^ *next * P5, 11) * P1;
    sum = (sum ^ sum >> 33) * P2;
    sum = (sum ^ sum >> 29) * P3;
    return sum ^ sum >> 32;
}

static int address_towards(const struct addrinfo *peer, char *address, size_t capacity) {
    // Connecting a datagram socket chooses the route, and sends nothing.
    int probe = socket(peer->ai_family, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    if (probe < 0) return -1;
    struct sockaddr_storage own;
    socklen_t size = sizeof own;
    int failed = connect(probe, peer->ai_addr, peer->ai_addrlen) ||
                 getsockname(probe, (struct sockaddr *)&own, &size) ||
                 getnameinfo((struct sockaddr *)&own, size, address, capacity, NULL, 0, NI_NUMERICHOST);
    close(probe);
    return failed ? -1 : 0;
}

int cposix_address_towards(const char *host, char *address, size_t capacity) {
    struct addrinfo hints = {.ai_family = AF_UNSPEC, .ai_socktype = SOCK_DGRAM};
    struct addrinfo *peers;
    if (getaddrinfo(host, "9", &hints, &peers) != 0) return -1;
    // IPv4 first, like the connection to that host.
    const int families[] = {AF_INET, AF_INET6};
    int result = -1;
    for (int place = 0; place < 2; place++) {
        for (struct addrinfo *peer = peers; peer && result != 0; peer = peer->ai_next) {
            if (peer->ai_family == families[place]) result = address_towards(peer, address, capacity);
        }
    }
    freeaddrinfo(peers);
    return result;
}
