/* The init process's access to a task that it traces, on x86-64. */
#pragma once

#include <signal.h>
#include <sys/ptrace.h>
#include <sys/user.h>

/* The contract's first process has this pid in every sandbox. */
#define CONTRACT 2
#define SYSCALL_STOP (SIGTRAP | 0x80)
#define EVENT_OF(status) ((status) >> 16)
#define PROC_PATH_MAX 48

typedef struct user_regs_struct registers;

long read_memory(long task, unsigned long address, void *bytes, long size);

long write_memory(long task, unsigned long address, void *bytes, long size);

/* Returns the position of the terminating zero. */
char *put_text(char *to, const char *text);

char *descriptor_path(char path[PROC_PATH_MAX], long task, unsigned fd);
