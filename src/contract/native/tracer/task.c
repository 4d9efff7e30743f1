#include "task.h"

#include <fcntl.h>
#include <sys/uio.h>

#include "system/system.h"

#define TASKS 8192
#define BUCKETS 1024
#define PAGE_BYTES 4096
/* On x86-64, a function may keep data this far below the stack pointer. */
#define RED_ZONE_BYTES 128

static struct task pool[TASKS], *buckets[BUCKETS], *unused;
static long used, births;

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
  *task = (struct task){.id = id, .process = id, .birth = ++births};
  return *link = task;
}

void forget_task(long id) {
  struct task **link = link_to(id), *task = *link;
  if (!task) return;
  *link = task->next;
  task->number = 0;
  task->next = unused;
  unused = task;
}

struct task *next_in_world(struct task *task) {
  for (task = task ? task + 1 : pool; task < pool + used; task++)
    if (task->number) return task;
  return 0;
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

void change_argument(struct task *task, int index, long value) {
  set_argument(task, index, value);
  task->converted |= 1 << index;
}

void change_call(struct task *task, long number) {
  set_call(task, number);
  task->is_redirected = 1;
}

/* No signal handler can use that part of the stack before the call has ended. */
int lend(struct task *task, int index, const void *bytes, long size) {
  long address = (task->stack - RED_ZONE_BYTES - size) & -16L;
  if (!replace(task, address, bytes, size)) return 0;
  change_argument(task, index, address);
  return 1;
}

void restore_call(struct task *task) {
  put_back(task);
  for (int index = 0; index < ARGUMENTS; index++)
    if (task->converted >> index & 1) restore_argument(task, index);
  /* The kernel repeats an interrupted call by this number. */
  if (task->is_redirected) set_call(task, task->call);
  task->converted = task->is_redirected = 0;
}

void skip_call(struct task *task, long result) {
  set_call(task, -1);
  set_result(task, result);
}

char *append_text(char *to, const char *text) {
  while ((*to = *text++)) to++;
  return to;
}

char *append(char *to, const char *text, unsigned number) {
  to = append_text(to, text);
  if (number >= 10) to = append(to, "", number / 10);
  *to++ = '0' + number % 10;
  *to = 0;
  return to;
}

int starts_with(const char *text, const char *start) {
  while (*start && *text == *start) text++, start++;
  return *start == 0;
}

const char *find_after(const char *text, const char *part) {
  for (; *text; text++) {
    long at = 0;
    while (part[at] && text[at] == part[at]) at++;
    if (!part[at]) return text + at;
  }
  return 0;
}

long parse_number(const char *text) {
  long value = 0;
  while (*text >= '0' && *text <= '9') value = 10 * value + *text++ - '0';
  return value;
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

/* Later times are cut to this one, in the year 2106, so that no sum overflows. */
#define SECONDS_MAX (1L << 32)

long peek_length(struct task *task, long address, long unit_ns) {
  long parts[2];
  if (!peek(task, address, parts, sizeof parts) || parts[0] < 0 || parts[1] < 0 || parts[1] >= SECOND_NS / unit_ns) return -1;
  return (parts[0] < SECONDS_MAX ? parts[0] : SECONDS_MAX) * SECOND_NS + parts[1] * unit_ns;
}
