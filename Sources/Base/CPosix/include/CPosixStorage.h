#pragma once

#include <stddef.h>
#include <stdint.h>

/// A file in the folder that has no name and is closed on exec; -1 and errno otherwise.
int cposix_unnamed_file(const char *folder);
/// XXH64 (Yann Collet, 2014) of the bytes.
uint64_t cposix_checksum(const void *bytes, size_t count, uint64_t seed);
/// Writes the numeric address of this machine on the route to a host. Returns 0, or -1 if there is no route.
int cposix_address_towards(const char *host, char *address, size_t capacity);
