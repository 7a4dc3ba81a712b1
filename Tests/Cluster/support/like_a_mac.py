"""Takes from this Python what it lacks on macOS. Import it before anything else."""

import mmap
import os
import resource
import select
import signal
import socket
import sys
import time

#: The beginnings of names that typeshed has for Linux, and not for macOS.
ONLY_LINUX = {
    os: "eventfd EFD_ sched_getaffinity sched_setaffinity memfd_ MFD_ pidfd_ P_PIDFD pipe2 O_PATH O_TMPFILE "
    "O_NOATIME fdatasync posix_fa POSIX_FADV splice copy_file_range getrandom waitid getres setres unshare",
    select: "epoll EPOLL POLLRDHUP",
    socket: "SO_PEERCRED SO_PASSCRED MSG_CMSG_CLOEXEC MSG_MORE SOCK_CLOEXEC SOCK_NONBLOCK TCP_KEEPIDLE "
    "TCP_USER_TIMEOUT TCP_CORK TCP_QUICKACK TCP_INFO AF_NETLINK",
    mmap: "MADV_HUGEPAGE MADV_DONTFORK MAP_POPULATE",
    signal: "SIGRT pidfd_ sigtimedwait sigwaitinfo",
    resource: "RUSAGE_THREAD prlimit",
    time: "CLOCK_BOOTTIME pthread_getcpuclockid",
}

for module, beginnings in ONLY_LINUX.items():
    for name in [name for name in dir(module) if name.startswith(tuple(beginnings.split()))]:
        delattr(module, name)
# `socket` has imported it, and it has chosen epoll.
sys.modules["selectors"].DefaultSelector = sys.modules["selectors"].PollSelector


def hide_files(event, arguments):
    """Other libraries still see Linux in `sys.platform`, and rely on its files."""
    if event in {"open", "os.listdir", "os.scandir"} and str(arguments[0]).startswith(("/proc", "/sys")):
        frame = sys._getframe(1)
        while frame.f_globals.get("__name__", "").startswith("pathlib"):
            frame = frame.f_back
        if frame.f_globals.get("__name__", "").startswith("isthmus"):
            raise FileNotFoundError(arguments[0])


sys.addaudithook(hide_files)
