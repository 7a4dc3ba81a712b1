#include "CPosix.h"

static _Thread_local struct cposix_held_locks held_locks;

struct cposix_held_locks *cposix_held_locks_of_thread(void) { return &held_locks; }
