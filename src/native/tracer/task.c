#include "task.h"

#include <fcntl.h>
#include <sys/uio.h>

#include "system/system.h"

#define TASKS 8192
#define BUCKETS 1024
#define PAGE_BYTES 4096

static struct task pool[TASKS], *buckets[BUCKETS], *unused;
static long used;

static struct task **link_to(long id) {
  struct task **link = &buckets[id % BUCKETS];
  while (*link && (*link)->id != id) link = &(*link)->next;
  return link;
}

struct task *task_of(long id) {
  struct task **link = link_to(id), *task = unused;
  if (*link) return *link;
  if (task) unused = task->next;
  else if (used < TASKS) task = &pool[used++];
  else return 0;
  *task = (struct task){.id = id, .process = id};
  return *link = task;
}

void forget_task(long id) {
  struct task **link = link_to(id), *task = *link;
  if (!task) return;
  *link = task->next;
  task->next = unused;
  unused = task;
}

int peek(struct task *task, long address, void *bytes, long size) {
  struct iovec here = {bytes, size}, there = {(void *)address, size};
  return SYS(process_vm_readv, task->id, &here, 1, &there, 1) == size;
}

int poke(struct task *task, long address, const void *bytes, long size) {
  struct iovec here = {(void *)bytes, size}, there = {(void *)address, size};
  return SYS(process_vm_writev, task->id, &here, 1, &there, 1) == size;
}

void peek_text(struct task *task, long address, char *text, long size) {
  /* The text may end before a page that is not mapped. The kernel then copies only the first part. */
  long first = PAGE_BYTES - (address & (PAGE_BYTES - 1));
  if (first > size - 1) first = size - 1;
  struct iovec here = {text, size - 1}, there[] = {{(void *)address, first}, {(char *)address + first, size - 1 - first}};
  long count = SYS(process_vm_readv, task->id, &here, 1, there, 2);
  text[count < 0 ? 0 : count] = 0;
}

int replace(struct task *task, long address, const void *bytes, long size) {
  if (size > (long)sizeof task->original || !peek(task, address, task->original, size)) return 0;
  task->replaced_at = address;
  task->replaced_size = poke(task, address, bytes, size) ? size : 0;
  return task->replaced_size > 0;
}

void put_back(struct task *task) {
  if (task->replaced_size > 0) poke(task, task->replaced_at, task->original, task->replaced_size);
  task->replaced_size = 0;
}

char *append(char *to, const char *text, unsigned number) {
  while (*text) *to++ = *text++;
  if (number >= 10) to = append(to, "", number / 10);
  *to++ = '0' + number % 10;
  *to = 0;
  return to;
}

int starts_with(const char *text, const char *start) {
  while (*start && *text == *start) text++, start++;
  return *start == 0;
}

const char *proc_path(struct task *task, const char *folder, long fd) {
  static char path[64];
  append(append(path, "/proc/", task->id), folder, fd);
  return path;
}

const char *path_of(struct task *task, long fd) {
  static char path[PATH_BYTES];
  long size = SYS(readlinkat, AT_FDCWD, proc_path(task, "/fd/", fd), path, sizeof path - 1);
  path[size < 0 ? 0 : size] = 0;
  return path;
}

long read_clock(int clock) {
  struct timespec now = {0, 0};
  SYS(clock_gettime, clock, &now);
  return now.tv_sec * SECOND_NS + now.tv_nsec;
}
