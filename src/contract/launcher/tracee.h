/* The init process's access to a task that it traces, on x86-64. */
#include <sys/ptrace.h>
#include <sys/uio.h>
#include <sys/user.h>

/* The contract's first process has this pid in every sandbox. */
#define CONTRACT 2
#define SYSCALL_STOP (SIGTRAP | 0x80)
#define EVENT_OF(status) ((status) >> 16)
#define PROC_PATH_MAX 48

typedef struct user_regs_struct registers;

static long read_memory(long task, unsigned long address, void *bytes, long size) {
  struct iovec ours = {bytes, size}, theirs = {(void *)address, size};
  return SYS(process_vm_readv, task, &ours, 1, &theirs, 1);
}

static long write_memory(long task, unsigned long address, void *bytes, long size) {
  struct iovec ours = {bytes, size}, theirs = {(void *)address, size};
  return SYS(process_vm_writev, task, &ours, 1, &theirs, 1);
}

/* Both functions return the position of the terminating zero. */
static char *put_text(char *to, const char *text) {
  while ((*to = *text++)) to++;
  return to;
}

static char *put_number(char *to, unsigned number) {
  if (number >= 10) to = put_number(to, number / 10);
  *to++ = '0' + number % 10;
  *to = 0;
  return to;
}

static char *descriptor_path(char path[PROC_PATH_MAX], long task, unsigned fd) {
  put_number(put_text(put_number(put_text(path, "/proc/"), task), "/fd/"), fd);
  return path;
}
