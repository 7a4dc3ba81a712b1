// The executables must start with glibc 2.34 (RHEL 9), wherever they were built. The static libraries in them
// refer to a few symbols of newer versions. The linker takes these definitions instead. They are hidden, so
// libraries that are loaded later still get those of glibc.

#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <math.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/random.h>

#define HIDDEN(name) __asm__(name) __attribute__((visibility("hidden")))

// For Swift's Glibc module. The squares of floats neither overflow nor underflow in a double.
float old_glibc_hypotf(float x, float y) HIDDEN("hypotf");
float old_glibc_hypotf(float x, float y) {
    if (isinf(x) || isinf(y)) {
        return INFINITY;
    }
    return (float)sqrt((double)x * x + (double)y * y);
}

// For std::random_device of libstdc++.
uint32_t old_glibc_arc4random(void) HIDDEN("arc4random");
uint32_t old_glibc_arc4random(void) {
    uint32_t value;
    while (getrandom(&value, sizeof value, 0) != sizeof value) {
        if (errno != EINTR) {
            abort();
        }
    }
    return value;
}

// For the unwinder of libgcc. Without glibc's function it finds no handler for a C++ exception. That changes
// nothing: the executables catch none, and shared libraries use the system's unwinder.
int old_glibc_find_object(void *address, void *result) HIDDEN("_dl_find_object");
int old_glibc_find_object(void *address, void *result) {
    int (*find)(void *, void *) = dlsym(RTLD_NEXT, "_dl_find_object");
    return find == NULL ? -1 : find(address, result);
}

// For `priority.c` of CPosix.
const char cstandalone_is_linked __attribute__((visibility("hidden"))) = 1;
