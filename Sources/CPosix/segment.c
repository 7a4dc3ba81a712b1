#define _GNU_SOURCE
#include "include/CPosixSegment.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/magic.h>
#include <pthread.h>
#include <signal.h>
#include <stdint.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/vfs.h>
#include <unistd.h>

static rlim_t limit_of(int resource) {
    struct rlimit limit;
    return getrlimit(resource, &limit) == 0 ? limit.rlim_cur : 0;
}

static int close_and_fail(int descriptor, int error) {
    close(descriptor);
    errno = error;
    return -1;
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
    return seals >= 0 && (seals & SEALS) == SEALS;
}

static void *close_descriptor(void *descriptor) {
    close((int)(intptr_t)descriptor);
    return NULL;
}

void cposix_close_aside(int descriptor) {
    pthread_t thread;
    sigset_t all, before;
    sigfillset(&all);
    pthread_sigmask(SIG_SETMASK, &all, &before);
    if (pthread_create(&thread, NULL, close_descriptor, (void *)(intptr_t)descriptor) == 0) {
        pthread_detach(thread);
    } else {
        close(descriptor);
    }
    pthread_sigmask(SIG_SETMASK, &before, NULL);
}

int cposix_segment_open(size_t count, int descriptor_share) {
    int file = memfd_create("isthmus-value", MFD_CLOEXEC | MFD_ALLOW_SEALING);
    if (file < 0) return -1;
    if (!cposix_descriptor_is_spare(file, descriptor_share)) return close_and_fail(file, EMFILE);
    // Writing beyond this limit would end the process with SIGXFSZ.
    if (count > limit_of(RLIMIT_FSIZE)) return close_and_fail(file, EFBIG);
    return file;
}

int cposix_segment_seal(int descriptor) { return fcntl(descriptor, F_ADD_SEALS, SEALS); }

int cposix_segment_create(const void *bytes, size_t count, int descriptor_share) {
    int file = cposix_segment_open(count, descriptor_share);
    if (file < 0) return -1;
    for (size_t done = 0; done < count;) {
        ssize_t written = write(file, (const char *)bytes + done, count - done);
        if (written < 0 && errno != EINTR) return close_and_fail(file, errno);
        if (written > 0) done += (size_t)written;
    }
    return cposix_segment_seal(file) < 0 ? close_and_fail(file, errno) : file;
}

void *cposix_segment_map(int descriptor, size_t count) {
    void *start = mmap(NULL, count, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_NORESERVE, descriptor, 0);
    return start == MAP_FAILED ? NULL : start;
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
