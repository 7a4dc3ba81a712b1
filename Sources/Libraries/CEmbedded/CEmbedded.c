// Lets IsthmusEmbedded look at the command line before the program's `main`, which therefore needs no call
// of ours, and cannot forget one.
//
// A constructor would be too early: with static runtimes, it runs before those of Swift and Dispatch. So this
// takes the place of the function that runs all constructors and then `main`.
//
// The function is exported, because Swift Build links tests into a shared library of the test runner. In a
// library that is loaded after libc, it is never called, and clients look for an installation.

#define _GNU_SOURCE
#include "CEmbedded.h"

#include <dlfcn.h>
#include <stdlib.h>

typedef int main_function(int count, char **arguments, char **environment);
typedef int start_function(main_function *, int, char **, void *, void *, void *, void *);

/// In IsthmusEmbedded. It returns unless this process is a part of a cluster.
void isthmus_before_main(void);

static main_function *program_main;

static int first_main(int count, char **arguments, char **environment) {
    isthmus_before_main();
    return program_main(count, arguments, environment);
}

int __libc_start_main(
    main_function *main, int count, char **arguments, void *init, void *fini, void *rtld_fini, void *stack) {
    start_function *start = (start_function *)dlsym(RTLD_NEXT, "__libc_start_main");
    if (start == NULL) abort();
    program_main = main;
    return start(first_main, count, arguments, init, fini, rtld_fini, stack);
}
