#define _GNU_SOURCE
#include "include/CPosixTCP.h"

#include <errno.h>
#include <ifaddrs.h>
#include <netdb.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

/// The port has the same place in both families.
union address {
    struct sockaddr any;
    struct sockaddr_in v4;
    struct sockaddr_in6 v6;
};

static void set_option(int descriptor, int level, int name, int value) {
    setsockopt(descriptor, level, name, &value, sizeof value);
}

static int fail(int descriptor, int error) {
    if (descriptor >= 0) close(descriptor);
    errno = error;
    return -1;
}

static bool look_up(const char *host, int family, int flags, union address *address) {
    struct addrinfo hints = {.ai_family = family, .ai_socktype = SOCK_STREAM, .ai_flags = flags}, *found;
    if (getaddrinfo(host, NULL, &hints, &found) != 0) return false;
    memcpy(address, found->ai_addr, found->ai_addrlen);
    freeaddrinfo(found);
    return true;
}

static bool look_up_interface(const char *name, union address *address) {
    struct ifaddrs *all;
    if (getifaddrs(&all) != 0) return false;
    bool is_found = false;
    for (struct ifaddrs *one = all; one && !is_found; one = one->ifa_next) {
        is_found = one->ifa_addr && one->ifa_addr->sa_family == AF_INET && strcmp(one->ifa_name, name) == 0;
        if (is_found) memcpy(address, one->ifa_addr, sizeof address->v4);
    }
    freeifaddrs(all);
    return is_found;
}

static int socket_for(union address *address, uint16_t port) {
    address->v4.sin_port = htons(port);
    return socket(address->any.sa_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
}

int cposix_tcp_listen(const char *host, uint16_t port, int backlog) {
    union address address = {.v6 = {0}};
    if (!look_up(strcmp(host, "*") == 0 ? "0.0.0.0" : host, AF_UNSPEC, AI_NUMERICHOST, &address)
        && !look_up_interface(host, &address) && !look_up(host, AF_INET, 0, &address)
        && !look_up(host, AF_INET6, 0, &address)) {
        return fail(-1, EADDRNOTAVAIL);
    }
    int made = socket_for(&address, port);
    if (made < 0) return -1;
    set_option(made, SOL_SOCKET, SO_REUSEADDR, 1);
    if (address.any.sa_family == AF_INET6) set_option(made, IPPROTO_IPV6, IPV6_V6ONLY, 0);
    if (bind(made, &address.any, sizeof address) < 0 || listen(made, backlog) < 0) return fail(made, errno);
    return made;
}

int cposix_tcp_connect(const char *host, uint16_t port) {
    union address address = {.v6 = {0}};
    if (!look_up(host, AF_UNSPEC, AI_NUMERICHOST, &address)) return fail(-1, EADDRNOTAVAIL);
    int made = socket_for(&address, port);
    if (made < 0) return -1;
    return connect(made, &address.any, sizeof address) < 0 && errno != EINPROGRESS ? fail(made, errno) : made;
}

void cposix_tcp_configure(int descriptor, int probe_seconds, int silence_seconds) {
    set_option(descriptor, IPPROTO_TCP, TCP_NODELAY, 1);
    set_option(descriptor, SOL_SOCKET, SO_KEEPALIVE, 1);
    set_option(descriptor, IPPROTO_TCP, TCP_KEEPIDLE, probe_seconds);
    set_option(descriptor, IPPROTO_TCP, TCP_KEEPINTVL, probe_seconds);
    set_option(descriptor, IPPROTO_TCP, TCP_USER_TIMEOUT, silence_seconds * 1000);
}

int cposix_tcp_address(int descriptor, bool of_peer, char *host, size_t capacity) {
    union address address;
    socklen_t size = sizeof address;
    if ((of_peer ? getpeername : getsockname)(descriptor, &address.any, &size) < 0) return -1;
    if (address.any.sa_family == AF_INET6 && IN6_IS_ADDR_V4MAPPED(&address.v6.sin6_addr)) {
        address.v4.sin_addr.s_addr = address.v6.sin6_addr.s6_addr32[3];
        address.v4.sin_family = AF_INET;
    }
    if (getnameinfo(&address.any, size, host, capacity, NULL, 0, NI_NUMERICHOST) != 0) {
        return fail(-1, EINVAL);
    }
    return ntohs(address.v4.sin_port);
}
