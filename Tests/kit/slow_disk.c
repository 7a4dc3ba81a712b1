// A library for LD_PRELOAD that makes a store's writes to its disk wait until the file SLOW_DISK_GATE exists.

#define _GNU_SOURCE
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <unistd.h>

ssize_t pwrite(int file, const void *bytes, size_t count, off_t position) {
    char thread[16] = "";
    prctl(PR_GET_NAME, thread);
    while (strcmp(thread, "isthmus spill") == 0 && access(getenv("SLOW_DISK_GATE"), F_OK) != 0) usleep(10000);
    return syscall(SYS_pwrite64, file, bytes, count, position);
}
