#define _GNU_SOURCE
#include "include/CPosixSegment.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/magic.h>
#include <pthread.h>
#include <semaphore.h>
#include <stdatomic.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/mman.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/vfs.h>
#include <unistd.h>

#include "segment_parts.h"

static rlim_t limit_of(int resource) {
    struct rlimit limit;
    return getrlimit(resource, &limit) == 0 ? limit.rlim_cur : 0;
}

enum { SEALS = F_SEAL_WRITE | F_SEAL_SHRINK | F_SEAL_GROW | F_SEAL_SEAL };

bool cposix_descriptor_is_spare(int descriptor, int share) {
    // A new descriptor has the lowest free number.
    return (rlim_t)descriptor < limit_of(RLIMIT_NOFILE) / share;
}

bool cposix_segment_is_sealed(int descriptor) {
    // A file of huge pages can be sealed too, but reading it raises SIGBUS if the system has none.
    struct statfs system;
    if (fstatfs(descriptor, &system) < 0 || system.f_type != TMPFS_MAGIC) return false;
    int seals = fcntl(descriptor, F_GET_SEALS);
    if (seals < 0) return false;
    return ((seals & F_SEAL_FUTURE_WRITE ? seals | F_SEAL_WRITE : seals) & SEALS) == SEALS;
}

bool cposix_segment_is_reusable(int descriptor) { return !(fcntl(descriptor, F_GET_SEALS) & F_SEAL_WRITE); }

static void *close_descriptor(void *descriptor) {
    close((int)(intptr_t)descriptor);
    return NULL;
}

void cposix_close_aside(int descriptor) {
    pthread_t thread;
    if (start_thread(&thread, close_descriptor, (void *)(intptr_t)descriptor)) {
        pthread_detach(thread);
    } else {
        close(descriptor);
    }
}

static void *map_file(void *place, int descriptor, size_t count) {
    int flags = MAP_PRIVATE | MAP_NORESERVE | (place ? MAP_FIXED : 0);
    void *start = mmap(place, count, PROT_READ | PROT_WRITE, flags, descriptor, 0);
    return start == MAP_FAILED ? NULL : start;
}

void *cposix_segment_map(int descriptor, size_t count) {
    if (count < HUGE_PAGE) return map_file(NULL, descriptor, count);
    // A huge page is only mapped as a whole at a multiple of its size.
    size_t page = (size_t)getpagesize(), length = (count + page - 1) / page * page;
    char *room = mmap(NULL, length + HUGE_PAGE, PROT_NONE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
    if (room == MAP_FAILED) return map_file(NULL, descriptor, count);
    size_t before = -(uintptr_t)room % HUGE_PAGE;
    if (before > 0) munmap(room, before);
    munmap(room + before + length, HUGE_PAGE - before);
    void *start = map_file(room + before, descriptor, count);
    if (!start) munmap(room + before, length);
    return start;
}

/// Requests huge pages for those that begin in a range of a file, which must not have been written yet. Most
/// systems give none to shared memory unless they are requested in this way. A refusal only costs time.
static void make_huge(int file, size_t position, size_t count) {
    struct stat status;
    if (fstat(file, &status) < 0) return;
    size_t start = (position + HUGE_PAGE - 1) / HUGE_PAGE * HUGE_PAGE, end = start;
    while (end < position + count && end + HUGE_PAGE <= (size_t)status.st_size) end += HUGE_PAGE;
    char *mapping = end > start ? cposix_segment_map(file, end) : NULL;
    if (!mapping) return;
    // The system refuses a range without any page.
    for (size_t page = start; page < end; page += HUGE_PAGE) madvise(mapping + page, 1, MADV_POPULATE_READ);
    madvise(mapping + start, end - start, MADV_COLLAPSE);
    munmap(mapping, end);
}

/// Like pwrite, but avoids the slow copy that SLOW_DISTANCE describes.
static ssize_t write_at(int file, const char *bytes, size_t count, size_t position) {
    size_t distance = (position - (uintptr_t)bytes) % SMALL_PAGE;
    bool is_slow = distance > 0 && distance < SLOW_DISTANCE && count > BUFFERED_STEP;
    char *memory = is_slow ? malloc(BUFFERED_STEP + SMALL_PAGE) : NULL;
    if (!memory) return pwrite(file, bytes, count, (off_t)position);
    char *buffer = memory + (position + SMALL_PAGE / 2 - (uintptr_t)memory) % SMALL_PAGE;
    size_t done = 0;
    while (done < count) {
        size_t step = count - done < BUFFERED_STEP ? count - done : BUFFERED_STEP;
        ssize_t written = pwrite(file, memcpy(buffer, bytes + done, step), step, (off_t)(position + done));
        if (written < 0) break;
        done += (size_t)written;
    }
    int error = errno;
    free(memory);
    errno = error;
    return done > 0 ? (ssize_t)done : -1;
}

int cposix_segment_write(int descriptor, const void *bytes, size_t count, size_t position) {
    for (size_t done = 0; done < count;) {
        size_t step = count - done < FILL_STEP ? count - done : FILL_STEP;
        make_huge(descriptor, position + done, step);
        ssize_t written = write_at(descriptor, (const char *)bytes + done, step, position + done);
        if (written < 0 && errno != EINTR) return -1;
        if (written > 0) done += (size_t)written;
    }
    return 0;
}

void *cposix_segment_map_shared(int descriptor, size_t count) {
    make_huge(descriptor, 0, count);
    void *start = mmap(NULL, count, PROT_READ | PROT_WRITE, MAP_SHARED, descriptor, 0);
    return start == MAP_FAILED ? NULL : start;
}

struct cposix_arrival {
    int file;
    char *memory;
    size_t count;
    /// The huge pages before this one have memory.
    atomic_size_t reached;
    bool has_helper;
    pthread_t helper;
    sem_t has_moved;
    atomic_bool has_ended;
    atomic_bool is_provided[];
};

/// Gives memory to one huge page, so that writing it cannot raise SIGBUS.
static bool provide(struct cposix_arrival *arrival, size_t page) {
    size_t start = page * HUGE_PAGE;
    if (start >= arrival->count || arrival->is_provided[page]) return true;
    size_t length = arrival->count - start < HUGE_PAGE ? arrival->count - start : HUGE_PAGE;
    if (length == HUGE_PAGE) {
        // As in `make_huge`.
        madvise(arrival->memory + start, 1, MADV_POPULATE_READ);
        madvise(arrival->memory + start, length, MADV_COLLAPSE);
    }
    // Linux has this advice since 5.14.
    return arrival->is_provided[page] = madvise(arrival->memory + start, length, MADV_POPULATE_WRITE) == 0
        || posix_fallocate(arrival->file, (off_t)start, (off_t)length) == 0;
}

/// Clearing pages can take longer than receiving their bytes. The helper then skips some, which the receiver
/// provides itself, so both threads stay busy.
static void *provide_ahead(void *shared) {
    struct cposix_arrival *arrival = shared;
    while (!arrival->has_ended) {
        provide(arrival, arrival->reached + PAGES_AHEAD);
        sem_wait(&arrival->has_moved);
    }
    return NULL;
}

struct cposix_arrival *cposix_arrival_begin(int descriptor, size_t count) {
    // The private mapping only finds an address at which huge pages can be mapped.
    char *memory = cposix_segment_map(descriptor, count);
    if (!memory) return NULL;
    struct cposix_arrival *arrival = NULL;
    if (mmap(memory, count, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_FIXED, descriptor, 0) != MAP_FAILED) {
        arrival = calloc(1, sizeof *arrival + (count / HUGE_PAGE + 1) * sizeof(atomic_bool));
    }
    if (!arrival) {
        munmap(memory, count);
        return NULL;
    }
    // A copy of this mapping in a child would keep the file from being sealed.
    madvise(memory, count, MADV_DONTFORK);
    arrival->file = descriptor;
    arrival->memory = memory;
    arrival->count = count;
    sem_init(&arrival->has_moved, 0, 0);
    arrival->has_helper = count >= TWO_THREADS_MIN && start_thread(&arrival->helper, provide_ahead, arrival);
    return arrival;
}

void *cposix_arrival_room(struct cposix_arrival *arrival, size_t start, size_t end) {
    if (arrival->reached < start / HUGE_PAGE) arrival->reached = start / HUGE_PAGE;
    while (arrival->reached * HUGE_PAGE < end) {
        if (!provide(arrival, arrival->reached)) return NULL;
        arrival->reached += 1;
        sem_post(&arrival->has_moved);
    }
    return arrival->memory + start;
}

void cposix_arrival_end(struct cposix_arrival *arrival) {
    arrival->has_ended = true;
    sem_post(&arrival->has_moved);
    if (arrival->has_helper) pthread_join(arrival->helper, NULL);
    munmap(arrival->memory, arrival->count);
    free(arrival);
}

int cposix_segment_open(size_t count, int descriptor_share) {
    int file = memfd_create("isthmus-value", MFD_CLOEXEC | MFD_ALLOW_SEALING);
    if (file < 0) return -1;
    if (!cposix_descriptor_is_spare(file, descriptor_share)) return close_and_fail(file, EMFILE);
    // Writing beyond this limit would end the process with SIGXFSZ.
    if (count > limit_of(RLIMIT_FSIZE)) return close_and_fail(file, EFBIG);
    return ftruncate(file, (off_t)count) < 0 ? close_and_fail(file, errno) : file;
}

int cposix_segment_seal(int descriptor) { return fcntl(descriptor, F_ADD_SEALS, SEALS); }

struct filling {
    int file;
    const char *bytes;
    size_t count;
    /// Where the next step begins.
    atomic_size_t next;
    atomic_int error;
};

static void *fill(void *shared) {
    struct filling *job = shared;
    while (job->error == 0) {
        size_t start = atomic_fetch_add(&job->next, FILL_STEP);
        if (start >= job->count) break;
        size_t step = job->count - start < FILL_STEP ? job->count - start : FILL_STEP;
        if (cposix_segment_write(job->file, job->bytes + start, step, start) < 0) job->error = errno;
    }
    return NULL;
}

int cposix_segment_create(const void *bytes, size_t count, int descriptor_share) {
    int file = cposix_segment_open(count, descriptor_share);
    if (file < 0) return -1;
    struct filling job = {.file = file, .bytes = bytes, .count = count};
    pthread_t helper;
    bool has_helper = count >= TWO_THREADS_MIN && start_thread(&helper, fill, &job);
    fill(&job);
    if (has_helper) pthread_join(helper, NULL);
    return job.error != 0 ? close_and_fail(file, job.error) : file;
}

/// `struct pm_scan_arg` of Linux 6.7, which older headers lack; see PAGEMAP_SCAN(2const).
struct page_scan {
    uint64_t size, flags, start, end, walk_end, found, found_max, pages_max;
    uint64_t inverted, all_of, any_of, reported;
};

enum { PAGE_OF_FILE = 1 << 2, PAGE_PRESENT = 1 << 3, PAGE_SWAPPED = 1 << 4 };

static int page_map = -1;

static void open_page_map(void) { page_map = open("/proc/self/pagemap", O_RDONLY | O_CLOEXEC); }

/// Whether it is certain that no page was written. A written page no longer belongs to the file.
static bool is_unwritten(void *start, size_t count) {
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    pthread_once(&once, open_page_map);
    uint64_t region[3];
    struct page_scan scan = {
        .size = sizeof scan, .start = (uintptr_t)start, .end = (uintptr_t)start + count,
        .found = (uintptr_t)region, .found_max = 1, .pages_max = 1, .inverted = PAGE_OF_FILE,
        .all_of = PAGE_OF_FILE, .any_of = PAGE_PRESENT | PAGE_SWAPPED, .reported = PAGE_OF_FILE};
    return ioctl(page_map, _IOWR('f', 16, struct page_scan), &scan) == 0;
}

/// Those of all threads so far, including faults in system calls; 0 if the system does not count them.
static long page_faults(void) {
    struct rusage usage;
    return getrusage(RUSAGE_SELF, &usage) == 0 ? usage.ru_minflt + usage.ru_majflt : 0;
}

bool cposix_segment_revert(void *start, size_t count, long *faults) {
    // The first write to a page is a fault. Counting them takes a tenth of the time of looking at the pages.
    long before = *faults;
    *faults = page_faults();
    if (before > 0 && *faults == before) return true;
    // Discarding also unmaps the pages that were only read, and each of them would fault again.
    return is_unwritten(start, count) || madvise(start, count, MADV_DONTNEED) == 0;
}

union control {
    struct cmsghdr header;
    char space[CMSG_SPACE(sizeof(int))];
};

static struct msghdr message_of(struct iovec *bytes, union control *control) {
    memset(control, 0, sizeof *control);
    return (struct msghdr){
        .msg_iov = bytes, .msg_iovlen = 1, .msg_control = control, .msg_controllen = CMSG_LEN(sizeof(int))};
}

ssize_t cposix_send_descriptor(int socket, const void *bytes, size_t count, int descriptor) {
    struct iovec vector = {.iov_base = (void *)bytes, .iov_len = count};
    union control control;
    struct msghdr message = message_of(&vector, &control);
    control.header.cmsg_len = CMSG_LEN(sizeof descriptor);
    control.header.cmsg_level = SOL_SOCKET;
    control.header.cmsg_type = SCM_RIGHTS;
    memcpy(CMSG_DATA(&control.header), &descriptor, sizeof descriptor);
    return sendmsg(socket, &message, MSG_NOSIGNAL);
}

ssize_t cposix_receive_descriptor(int socket, void *bytes, size_t count, int flags, int *descriptor) {
    struct iovec vector = {.iov_base = bytes, .iov_len = count};
    union control control;
    struct msghdr message = message_of(&vector, &control);
    ssize_t received = recvmsg(socket, &message, flags | MSG_CMSG_CLOEXEC);
    *descriptor = message.msg_flags & MSG_CTRUNC ? CPOSIX_DROPPED_DESCRIPTOR : CPOSIX_NO_DESCRIPTOR;
    if (control.header.cmsg_level == SOL_SOCKET && control.header.cmsg_type == SCM_RIGHTS) {
        memcpy(descriptor, CMSG_DATA(&control.header), sizeof *descriptor);
    }
    return received;
}
