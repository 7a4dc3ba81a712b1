// What `segment.c` and `spare.c` share.

#pragma once

#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <signal.h>
#include <stdbool.h>
#include <sys/mman.h>
#include <unistd.h>

#ifndef F_SEAL_FUTURE_WRITE
#define F_SEAL_FUTURE_WRITE 0x10
#endif
#ifndef MADV_POPULATE_READ
#define MADV_POPULATE_READ 22
#endif
#ifndef MADV_POPULATE_WRITE
#define MADV_POPULATE_WRITE 23
#endif
#ifndef MADV_COLLAPSE
#define MADV_COLLAPSE 25
#endif

enum {
    HUGE_PAGE = 2 << 20,
    /// Huge pages are requested for so many bytes at a time. Each request waits for all processors, and the
    /// cleared pages should still be in the cache when they are written.
    FILL_STEP = 4 << 20,
    /// From this size on, two threads fill a segment: one can clear pages while the other copies. The system
    /// lets only one thread write to a file at a time, so more would gain nothing.
    TWO_THREADS_MIN = 32 << 20,
    /// How many huge pages the second thread is ahead of a value that arrives, so that the two do not meet.
    PAGES_AHEAD = 4,
    /// On some processors of AMD, the system copies five times slower if the target lies less than
    /// SLOW_DISTANCE bytes after the source, each counted from the start of its SMALL_PAGE. A large Swift
    /// array begins at byte 48 of a page, and its elements usually go to byte 64.
    SLOW_DISTANCE = 32,
    SMALL_PAGE = 4096,
    /// Such bytes pass through a buffer of this size, which stays in the cache.
    BUFFERED_STEP = 64 << 10,
};

static inline int close_and_fail(int descriptor, int error) {
    close(descriptor);
    errno = error;
    return -1;
}

/// Starts a thread that gets no signals.
static inline bool start_thread(pthread_t *thread, void *(*run)(void *), void *argument) {
    sigset_t all, before;
    sigfillset(&all);
    pthread_sigmask(SIG_SETMASK, &all, &before);
    bool is_started = pthread_create(thread, NULL, run, argument) == 0;
    pthread_sigmask(SIG_SETMASK, &before, NULL);
    return is_started;
}
