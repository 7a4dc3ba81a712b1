// For LD_PRELOAD: a disk that confirms at once. A write has reached the kernel, and so survives a kill.

int fsync(int descriptor) { return 0; }

int fdatasync(int descriptor) { return 0; }
