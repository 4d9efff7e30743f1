/* System calls without a C library. A call returns a negative errno if it fails. */
#pragma once

#include <sys/syscall.h>

/* SYS(name, arguments...) takes up to five arguments, and passes 0 for the missing ones. */
#define SYS(...) SYS_PADDED(__VA_ARGS__, 0, 0, 0, 0, 0, 0)
#define SYS_PADDED(name, a, b, c, d, e, ...) call(SYS_##name, (long)(a), (long)(b), (long)(c), (long)(d), (long)(e), 0)

long call(long number, long a, long b, long c, long d, long e, long f);

/* Starts a child that shares our memory, which saves copying page tables. `body` must not return. */
long clone_sharing_memory(void (*body)(void), void *stack_top);

_Noreturn void end(int code);

int is_equal(const char *a, const char *b, long size);

/* Each program defines this. It gets the stack as the kernel has left it: argc, the arguments and the environment. */
_Noreturn void run(long *stack);
