// Loaded with LD_PRELOAD, this keeps what a loss of power would leave of the directory POWER_LOSS_WATCHED:
// each file as it was at its last fsync or fdatasync, and the names as they were at the last fsync of the
// directory. They are kept in POWER_LOSS_KEPT:
//
//     names          a line "INODE NAME" for each entry
//     INODE.content  the content of a file
//     INODE.link     a hard link, so that no other file gets this number
//
// Each is replaced by a rename, because the process may be killed at any moment.

#define _GNU_SOURCE
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/sendfile.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

static void require(int holds, const char *what) {
    if (holds) return;
    perror(what);
    abort();
}

static void pin(int folder, const char *name, int kept, unsigned long inode) {
    char link[64];
    snprintf(link, sizeof link, "%lu.link", inode);
    require(linkat(folder, name, kept, link, 0) == 0 || errno == EEXIST, "power_loss: link");
}

static void keep_names(const char *watched, int kept, int output) {
    DIR *folder = opendir(watched);
    require(folder != NULL, "power_loss: opendir");
    for (struct dirent *entry; (entry = readdir(folder));) {
        struct stat status;
        require(fstatat(dirfd(folder), entry->d_name, &status, 0) == 0, "power_loss: stat");
        if (!S_ISREG(status.st_mode)) continue;
        pin(dirfd(folder), entry->d_name, kept, status.st_ino);
        dprintf(output, "%lu %s\n", (unsigned long)status.st_ino, entry->d_name);
    }
    closedir(folder);
}

static void keep_content(const char *path, int output) {
    int input = open(path, O_RDONLY | O_CLOEXEC);
    require(input >= 0, "power_loss: open");
    ssize_t count;
    while ((count = sendfile(output, input, NULL, 1 << 30)) > 0) continue;
    require(count == 0, "power_loss: copy");
    close(input);
}

static void keep(int descriptor) {
    const char *watched = getenv("POWER_LOSS_WATCHED"), *kept_path = getenv("POWER_LOSS_KEPT");
    char link[64], name[64] = "names", path[PATH_MAX] = "";
    snprintf(link, sizeof link, "/proc/self/fd/%d", descriptor);
    if (!watched || !kept_path || readlink(link, path, sizeof path - 1) < 0) return;
    size_t length = strlen(watched);
    if (strncmp(path, watched, length) != 0 || (path[length] != 0 && path[length] != '/')) return;

    int kept = open(kept_path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    int output = openat(kept, "partial", O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
    require(output >= 0, "power_loss: create");
    if (path[length] == 0) {
        keep_names(watched, kept, output);
    } else {
        struct stat status;
        require(fstat(descriptor, &status) == 0, "power_loss: fstat");
        pin(AT_FDCWD, path, kept, status.st_ino);
        snprintf(name, sizeof name, "%lu.content", (unsigned long)status.st_ino);
        keep_content(path, output);
    }
    // A slow disk gives a program that answers too early the time to do so.
    usleep(5000);
    require(renameat(kept, "partial", kept, name) == 0, "power_loss: rename");
    close(output);
    close(kept);
}

int fsync(int descriptor) {
    keep(descriptor);
    return (int)syscall(SYS_fsync, descriptor);
}

int fdatasync(int descriptor) {
    keep(descriptor);
    return (int)syscall(SYS_fdatasync, descriptor);
}
