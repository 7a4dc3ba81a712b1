// TCP sockets that never block and are closed on exec. On failure, the functions return -1 and set errno.
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/// The host is a numeric address, the name of an interface or of a machine, or "*" for all of IPv4.
int cposix_tcp_listen(const char *host, uint16_t port, int backlog);

/// Begins to connect to a numeric address.
int cposix_tcp_connect(const char *host, uint16_t port);

/// Sends small messages at once, and lets the kernel end the connection if the peer's machine is gone.
void cposix_tcp_configure(int descriptor, int probe_seconds, int silence_seconds);

/// Copies the numeric address of one end of a socket, and returns its port.
int cposix_tcp_address(int descriptor, bool of_peer, char *host, size_t capacity);
