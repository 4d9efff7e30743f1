#include "tracee.h"

#include <sys/uio.h>

#include "system/system.h"

long read_memory(long task, unsigned long address, void *bytes, long size) {
  struct iovec ours = {bytes, size}, theirs = {(void *)address, size};
  return SYS(process_vm_readv, task, &ours, 1, &theirs, 1);
}

long write_memory(long task, unsigned long address, void *bytes, long size) {
  struct iovec ours = {bytes, size}, theirs = {(void *)address, size};
  return SYS(process_vm_writev, task, &ours, 1, &theirs, 1);
}

char *put_text(char *to, const char *text) {
  while ((*to = *text++)) to++;
  return to;
}

static char *put_number(char *to, unsigned number) {
  if (number >= 10) to = put_number(to, number / 10);
  *to++ = '0' + number % 10;
  *to = 0;
  return to;
}

char *descriptor_path(char path[PROC_PATH_MAX], long task, unsigned fd) {
  put_number(put_text(put_number(put_text(path, "/proc/"), task), "/fd/"), fd);
  return path;
}
