// The system calls behind `SpareSegments.swift`, which describes when a segment is filled again.

#define _GNU_SOURCE
#include "include/CPosixSpare.h"

#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>
#include <sys/file.h>
#include <sys/mman.h>
#include <unistd.h>
#ifdef __SSE2__
#include <emmintrin.h>
#endif

#include "include/CPosixSegment.h"
#include "segment_parts.h"

enum {
    SPARE_SEALS = F_SEAL_FUTURE_WRITE | F_SEAL_SHRINK | F_SEAL_GROW | F_SEAL_SEAL,
    /// Far more than a process keeps, even with those that it has dropped while they are being filled.
    KEPT_MAX = 64,
    /// From this size on, one request for all pages costs less than their faults.
    POPULATED_MIN = 64 << 10,
};

/// The descriptors of the kept segments. A forked child closes them, or it would keep their memory.
static int kept[KEPT_MAX];
static int kept_count;
static pthread_mutex_t kept_lock = PTHREAD_MUTEX_INITIALIZER;

static void lock_kept(void) { pthread_mutex_lock(&kept_lock); }

static void unlock_kept(void) { pthread_mutex_unlock(&kept_lock); }

static void close_kept(void) {
    while (kept_count > 0) close(kept[--kept_count]);
    unlock_kept();
}

int cposix_spare_claim(int descriptor) {
    char path[32];
    snprintf(path, sizeof path, "/proc/self/fd/%d", descriptor);
    int claim = open(path, O_RDONLY | O_CLOEXEC);
    if (claim < 0) return -1;
    return flock(claim, LOCK_EX | LOCK_NB) < 0 ? close_and_fail(claim, errno) : claim;
}

void *cposix_spare_keep(int descriptor, size_t count) {
    // The private mapping only finds an address at which huge pages can be mapped.
    char *memory = cposix_segment_map(descriptor, count);
    if (!memory) return NULL;
    lock_kept();
    bool is_kept = kept_count < KEPT_MAX
        && mmap(memory, count, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_FIXED, descriptor, 0) != MAP_FAILED
        && madvise(memory, count, MADV_DONTFORK) == 0 && fcntl(descriptor, F_ADD_SEALS, SPARE_SEALS) == 0;
    if (is_kept) {
        kept[kept_count++] = descriptor;
    } else {
        munmap(memory, count);
    }
    unlock_kept();
    return is_kept ? memory : NULL;
}

void cposix_spare_drop(int descriptor, void *memory, size_t count) {
    munmap(memory, count);
    lock_kept();
    for (int index = 0; index < kept_count; index++) {
        if (kept[index] == descriptor) kept[index] = kept[--kept_count];
    }
    unlock_kept();
}

static bool can_claim(int descriptor) {
    int claim = cposix_spare_claim(descriptor);
    if (claim >= 0) close(claim);
    return claim >= 0;
}

/// Whether a mapping keeps the lock of a claim whose descriptor is closed, and for no longer than it exists.
static bool mapping_keeps_claim(int descriptor) {
    int claim = cposix_spare_claim(descriptor);
    if (claim < 0) return false;
    void *view = cposix_segment_map(claim, 1);
    close(claim);
    if (!view) return false;
    bool is_held = !can_claim(descriptor) && errno == EWOULDBLOCK;
    munmap(view, 1);
    return is_held && can_claim(descriptor);
}

static bool is_supported;

static void test_support(void) {
    if (pthread_atfork(lock_kept, unlock_kept, close_kept) != 0) return;
    int file = memfd_create("isthmus-test", MFD_CLOEXEC | MFD_ALLOW_SEALING);
    if (file < 0) return;
    void *memory = ftruncate(file, 1) == 0 ? cposix_spare_keep(file, 1) : NULL;
    if (memory) {
        // This advice shows Linux 5.14. The first kernels with the seal mishandled private mappings.
        is_supported = madvise(memory, 1, MADV_POPULATE_WRITE) == 0 && mapping_keeps_claim(file);
        cposix_spare_drop(file, memory, 1);
    }
    close(file);
}

bool cposix_spare_is_supported(void) {
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    pthread_once(&once, test_support);
    return is_supported;
}

/// Like memcpy, but does not read the target into the cache first. That nearly halves the time for a value
/// that the cache cannot hold, and memcpy sees only one step of it.
static void copy_past_cache(char *target, const char *bytes, size_t count) {
    size_t done = 0;
#ifdef __SSE2__
    enum { LINE = 64 };
    done = -(uintptr_t)target % LINE < count ? -(uintptr_t)target % LINE : count;
    memcpy(target, bytes, done);
    for (; count - done >= LINE; done += LINE) {
        const __m128i *from = (const __m128i *)(bytes + done);
        __m128i *to = (__m128i *)(target + done);
        __m128i first = _mm_loadu_si128(from), second = _mm_loadu_si128(from + 1);
        __m128i third = _mm_loadu_si128(from + 2), fourth = _mm_loadu_si128(from + 3);
        _mm_stream_si128(to, first);
        _mm_stream_si128(to + 1, second);
        _mm_stream_si128(to + 2, third);
        _mm_stream_si128(to + 3, fourth);
    }
    _mm_sfence();
#endif
    memcpy(target + done, bytes + done, count - done);
}

struct copying {
    char *memory;
    size_t start, end;
    const char *bytes;
    bool is_past_cache;
    /// Where the next step begins: at a huge page, so the first one may begin before `start`.
    atomic_size_t next;
};

static void *copy_steps(void *shared) {
    struct copying *job = shared;
    for (size_t step; (step = atomic_fetch_add(&job->next, FILL_STEP)) < job->end;) {
        size_t start = step < job->start ? job->start : step;
        size_t end = job->end - step < FILL_STEP ? job->end : step + FILL_STEP;
        size_t page = start - start % (size_t)getpagesize();
        // Shared memory is mapped writable even for a read, and then many small pages at a time.
        if (end - start >= POPULATED_MIN) madvise(job->memory + page, end - page, MADV_POPULATE_READ);
        const char *bytes = job->bytes + (start - job->start);
        if (job->is_past_cache) {
            copy_past_cache(job->memory + start, bytes, end - start);
        } else {
            memcpy(job->memory + start, bytes, end - start);
        }
        cposix_spare_release(job->memory + step, end - step);
    }
    return NULL;
}

void cposix_spare_write(void *memory, const void *bytes, size_t count, size_t position) {
    if (count == 0) return;
    size_t distance = (position - (uintptr_t)bytes) % SMALL_PAGE;
    struct copying job = {
        .memory = memory, .start = position, .end = position + count, .bytes = bytes,
        .is_past_cache = count >= TWO_THREADS_MIN || (distance > 0 && distance < SLOW_DISTANCE),
        .next = position - position % HUGE_PAGE};
    pthread_t helper;
    bool has_helper = count >= TWO_THREADS_MIN && start_thread(&helper, copy_steps, &job);
    copy_steps(&job);
    if (has_helper) pthread_join(helper, NULL);
}

void cposix_spare_release(void *memory, size_t count) {
    if (count >= HUGE_PAGE) madvise(memory, count - count % HUGE_PAGE, MADV_DONTNEED);
}
