#include "calls.h"

#include <dirent.h>
#include <fcntl.h>
#include <linux/futex.h>
#include <linux/ptrace.h>
#include <sys/stat.h>
#include <sys/uio.h>
#include <sys/utsname.h>

#include "system/system.h"

#define SECOND_NS 1000000000L
#define GO_MONITOR_NAP_NS 20000
#define TASKS 8192
#define INODES 65536
#define DEVICE_RANDOM 0x108
#define DEVICE_URANDOM 0x109
/* The place of rax in the registers of x86-64. */
#define RESULT_REGISTER 80

struct world world;
long first_id, started_ns;
static struct task tasks[TASKS];
static char buffer[1 << 20] __attribute__((aligned(8)));

struct task *task_of(long id) {
  struct task *task = &tasks[id % TASKS];
  if (task->id != id) task->random = (world.seed << 32) + id - first_id;
  task->id = id;
  return task;
}

int peek(struct task *task, long address, void *bytes, long size) {
  struct iovec here = {bytes, size}, there = {(void *)address, size};
  return SYS(process_vm_readv, task->id, &here, 1, &there, 1) == size;
}

void poke(struct task *task, long address, void *bytes, long size) {
  struct iovec here = {bytes, size}, there = {(void *)address, size};
  SYS(process_vm_writev, task->id, &here, 1, &there, 1);
}

long real_ns(void) {
  struct timespec now = {0, 0};
  SYS(clock_gettime, CLOCK_REALTIME, &now);
  return now.tv_sec * SECOND_NS + now.tv_nsec;
}

static long world_ns(void) {
  long elapsed_ns = real_ns() - started_ns;
  return world.clock_ns + (elapsed_ns < world.frozen_ns ? 0 : elapsed_ns);
}

/* Writes a timespec or, with a unit of 1,000 ns, a timeval. */
static void write_time(struct task *task, long address, long time_ns, long unit_ns) {
  long parts[] = {time_ns / SECOND_NS, time_ns % SECOND_NS / unit_ns};
  poke(task, address, parts, sizeof parts);
}

void write_random(struct task *task, long address, long size) {
  for (long count; size > 0; size -= count, address += count) {
    count = size < (long)sizeof buffer ? size : (long)sizeof buffer;
    for (long at = 0; at < count; at += 8) {
      unsigned long bits = task->random += 0x9e3779b97f4a7c15;
      bits = (bits ^ bits >> 30) * 0xbf58476d1ce4e5b9;
      bits = (bits ^ bits >> 27) * 0x94d049bb133111eb;
      *(unsigned long *)(buffer + at) = bits ^ bits >> 31;
    }
    poke(task, address, buffer, count);
  }
}

/* Appends a text and a number, and returns the new end. */
static char *append(char *to, const char *text, unsigned number) {
  while (*text) *to++ = *text++;
  if (number >= 10) to = append(to, "", number / 10);
  *to++ = '0' + number % 10;
  *to = 0;
  return to;
}

static int is_random_device(struct task *task, long fd) {
  static struct stat file;
  append(append(buffer, "/proc/", task->id), "/fd/", fd);
  if (SYS(newfstatat, AT_FDCWD, buffer, &file) < 0 || !S_ISCHR(file.st_mode)) return 0;
  return file.st_rdev == DEVICE_RANDOM || file.st_rdev == DEVICE_URANDOM;
}

static int is_before(const char *a, const char *b) {
  while (*a && *a == *b) a++, b++;
  return (*a < *b) != world.reverses_entries;
}

/* Sorts the directory entries of one call by name. The program can alter them meanwhile, so their lengths are checked. */
static void sort_entries(struct task *task, long address, long size) {
  enum { ENTRY_MIN = 24 };
  static struct dirent64 *entries[sizeof buffer / ENTRY_MIN];
  long count = 0;
  if (size >= (long)sizeof buffer || !peek(task, address, buffer, size)) return;
  buffer[size] = 0;
  for (long at = 0; at + ENTRY_MIN <= size; count++) {
    struct dirent64 *entry = (void *)(buffer + at);
    long place = count;
    if (entry->d_reclen < ENTRY_MIN || (at += entry->d_reclen) > size) return;
    for (; place > 0 && is_before(entry->d_name, entries[place - 1]->d_name); place--) entries[place] = entries[place - 1];
    entries[place] = entry;
  }
  for (long index = 0; index < count; address += entries[index++]->d_reclen)
    poke(task, address, entries[index], entries[index]->d_reclen);
}

/* Numbers files in the order of their first use, which repeats from run to run. The other variant counts down. */
static long rank_of(unsigned long inode) {
  static unsigned long seen[INODES];
  static long count;
  long rank = 0;
  while (rank < count && seen[rank] != inode) rank++;
  if (rank == count && count < INODES) seen[count++] = inode;
  return world.file_variant ? -100000 - rank : rank;
}

/* Older files and times stay as they are, because interpreters validate their caches by them. */
#define IS_RECENT(time) ((time).tv_sec >= world.files_since_s)
#define REWRITE_TIME(time) \
  if (IS_RECENT(time)) (time).tv_sec = world.files_since_s + rank, (time).tv_nsec = 0
#define INODE_BASE (1L << 40)

static void rewrite_stat(struct task *task, long address) {
  static struct stat file;
  if (!peek(task, address, &file, sizeof file) || !IS_RECENT(file.st_ctim)) return;
  long rank = rank_of(file.st_ino);
  file.st_ino = INODE_BASE + rank;
  REWRITE_TIME(file.st_atim);
  REWRITE_TIME(file.st_mtim);
  REWRITE_TIME(file.st_ctim);
  poke(task, address, &file, sizeof file);
}

static void rewrite_statx(struct task *task, long address) {
  static struct statx file;
  if (!peek(task, address, &file, sizeof file) || !IS_RECENT(file.stx_ctime)) return;
  long rank = rank_of(file.stx_ino);
  file.stx_ino = INODE_BASE + rank;
  REWRITE_TIME(file.stx_atime);
  REWRITE_TIME(file.stx_btime);
  REWRITE_TIME(file.stx_mtime);
  REWRITE_TIME(file.stx_ctime);
  poke(task, address, &file, sizeof file);
}

/* The kernel waits by the real clock, so a deadline is converted for the duration of the call. */
static int convert_deadline(struct task *task, long address) {
  struct timespec *deadline = &task->deadline;
  if (!peek(task, address, deadline, sizeof *deadline) || deadline->tv_sec >> 32) return 0;
  task->deadline_at = address;
  write_time(task, address, deadline->tv_sec * SECOND_NS + deadline->tv_nsec - world_ns() + real_ns(), 1);
  return 1;
}

/*
 * Go's monitor thread naps for 20 µs, and then moves a slow goroutine to a thread with other random numbers.
 * A run that must repeat exactly gives it a longer nap.
 */
static int delay_go_monitor(struct task *task, long address) {
  struct timespec *nap = &task->deadline;
  if (real_ns() - started_ns >= world.frozen_ns || !peek(task, address, nap, sizeof *nap)) return 0;
  if (nap->tv_sec != 0 || nap->tv_nsec != GO_MONITOR_NAP_NS) return 0;
  task->deadline_at = address;
  write_time(task, address, SECOND_NS / 2, 1);
  return 1;
}

int before_call(struct task *task) {
  long *args = task->args;
  switch (task->call) {
    case SYS_read: return is_random_device(task, args[0]);
    case SYS_clock_gettime: return args[0] == CLOCK_REALTIME || args[0] == CLOCK_REALTIME_COARSE || args[0] == CLOCK_TAI;
    case SYS_clock_nanosleep: return args[0] == CLOCK_REALTIME && convert_deadline(task, args[2]);
    case SYS_futex: return (args[1] & FUTEX_CMD_MASK) == FUTEX_WAIT_BITSET && convert_deadline(task, args[3]);
    case SYS_nanosleep: return delay_go_monitor(task, args[0]);
    default: return 1;
  }
}

void after_call(struct task *task, long result) {
  long *args = task->args;
  if (task->deadline_at) poke(task, task->deadline_at, &task->deadline, sizeof task->deadline);
  task->deadline_at = 0;
  if (result < 0) return;
  switch (task->call) {
#ifdef __x86_64__
    case SYS_time:
      result = world_ns() / SECOND_NS;
      SYS(ptrace, PTRACE_POKEUSR, task->id, RESULT_REGISTER, result);
      return poke(task, args[0], &result, sizeof result);
    case SYS_stat:
    case SYS_lstat:
#endif
    case SYS_fstat: return rewrite_stat(task, args[1]);
    case SYS_newfstatat: return rewrite_stat(task, args[2]);
    case SYS_statx: return rewrite_statx(task, args[4]);
    case SYS_clock_gettime: return write_time(task, args[1], world_ns(), 1);
    case SYS_gettimeofday: return write_time(task, args[0], world_ns(), 1000);
    case SYS_getrandom: return write_random(task, args[0], result);
    case SYS_read: return write_random(task, args[1], result);
    case SYS_getdents64: return sort_entries(task, args[1], result);
    case SYS_uname:
      result = append(buffer, "host-", world.host) - buffer + 1;
      return poke(task, args[0] + __builtin_offsetof(struct utsname, nodename), buffer, result);
    case SYS_sched_getaffinity:
      for (long at = 0; at < result; at += 8) poke(task, args[2] + at, &(long){at ? 0 : (1 << world.processors) - 1}, 8);
  }
}
