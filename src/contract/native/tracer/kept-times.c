/*
 * The times of files in the fourth revision. The adapter stores them in the state (src/adapters/http/file-times.ts), and the real
 * ones stay as the kernel has made them. This file translates a real time into the agreed one:
 *
 * - A file has a kept time for as long as its real time is the one noted with it. The adapter gives such a time to each file
 *   of the state, and the program gives one by utimes(2). It goes by the inode, so renames and links need no watching.
 * - Any other file has the time of the period in which it was written. The adapter begins one for each request, after a tick of
 *   the real file clock. So the result does not depend on when the program looks.
 */
#include <errno.h>
#include <sys/mman.h>
#include <sys/stat.h>

#include "system/system.h"
#include "tracer/files.h"

#define FIRST_SLOTS 4096
#define PERIODS (1 << 18)
#define NO_TIME -1
/* File systems differ in the times that they can hold, so agreed ones lie between 1970 and this second. */
#define SECONDS_MAX 0xffffffffL
#define RECORD ".hp-times"
/* The http adapter's record of how its server saves. */
#define HABITS ".hp-saves"

struct kept {
  unsigned long device, inode;
  long real_ns, agreed_ns;
};

/* A hash table with linear probing, at most half full. A free slot has the inode 0. */
static struct kept *table;
static unsigned long slots, used;

/* Sorted by `real_ns`, at which each begins. The first stands for all that is older than the program. */
static struct period {
  long real_ns, agreed_ns;
} periods[PERIODS];
static long period_count;

long clamp_time(long seconds, long nanoseconds) {
  return seconds < 0 ? 0 : seconds > SECONDS_MAX ? SECONDS_MAX * SECOND_NS : seconds * SECOND_NS + nanoseconds;
}

static struct kept *find_slot(unsigned long device, unsigned long inode) {
  for (unsigned long at = inode * 0x9e3779b97f4a7c15 >> 32;; at++) {
    struct kept *slot = &table[at % slots];
    if (!slot->inode || (slot->inode == inode && slot->device == device)) return slot;
  }
}

static void place_again(struct kept *slot) {
  struct kept moved = *slot;
  slot->inode = 0;
  *find_slot(moved.device, moved.inode) = moved;
}

static int grow(void) {
  struct kept *old = table;
  unsigned long old_slots = slots, wanted = slots ? 2 * slots : FIRST_SLOTS;
  long room = call(SYS_mmap, 0, wanted * sizeof *table, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
  if (room < 0) return 0;
  table = (void *)room, slots = wanted;
  for (unsigned long at = 0; at < old_slots; at++)
    if (old[at].inode) place_again(&old[at]);
  if (old) SYS(munmap, old, old_slots * sizeof *table);
  return 1;
}

/* Forgets the file if it has NO_TIME. Returns false if there is no memory. */
static int keep(struct kept file) {
  if (2 * used >= slots && !grow()) return 0;
  struct kept *slot = find_slot(file.device, file.inode);
  if (file.agreed_ns != NO_TIME) used += !slot->inode, *slot = file;
  else if (slot->inode) {
    slot->inode = 0, used--;
    for (unsigned long at = slot - table + 1; table[at % slots].inode; at++) place_again(&table[at % slots]);
  }
  return 1;
}

static long find_kept_time(unsigned long device, unsigned long inode, long real_ns) {
  struct kept *slot = slots ? find_slot(device, inode) : 0;
  return slot && slot->inode && slot->real_ns == real_ns ? slot->agreed_ns : NO_TIME;
}

void keep_set_time(unsigned long device, unsigned long inode, long real_ns) {
  keep((struct kept){device, inode, real_ns, real_ns});
}

long translate_time(unsigned long device, unsigned long inode, long real_ns, long touched_ns) {
  long kept_ns = find_kept_time(device, inode, real_ns), found = 0;
  if (kept_ns != NO_TIME) return kept_ns;
  if (touched_ns < real_ns) real_ns = touched_ns;
  for (long end = period_count; end - found > 1;) {
    long middle = (found + end) / 2;
    if (periods[middle].real_ns <= real_ns) found = middle;
    else end = middle;
  }
  return periods[found].agreed_ns;
}

long begin_period(struct task *task) {
  struct period next;
  if (task->args[2] != sizeof next || !peek(task, task->args[1], &next, sizeof next)) return -EINVAL;
  while (period_count > 0 && periods[period_count - 1].real_ns >= next.real_ns) period_count--;
  if (period_count == PERIODS) {
    /* The older half becomes one period. Only files outside the state still depend on it. */
    period_count /= 2;
    periods[period_count + 1].real_ns = periods[1].real_ns;
    for (long at = 1; at < period_count; at++) periods[at] = periods[period_count + at];
  }
  periods[period_count++] = next;
  return 0;
}

long exchange_kept_times(struct task *task, int is_asked) {
  struct kept file;
  if (task->args[2] % sizeof file) return -EINVAL;
  for (long address = task->args[1]; address < task->args[1] + task->args[2]; address += sizeof file) {
    if (!peek(task, address, &file, sizeof file)) return -EFAULT;
    if (is_asked) {
      file.agreed_ns = find_kept_time(file.device, file.inode, file.real_ns);
      if (!poke(task, address, &file, sizeof file)) return -EFAULT;
    } else if (!keep(file)) return -ENOMEM;
  }
  return 0;
}

int is_time_record(long folder, const char *name) {
  struct stat own, state;
  if (!is_equal(name, RECORD, sizeof RECORD) && !is_equal(name, HABITS, sizeof HABITS)) return 0;
  if (SYS(fstat, folder, &own) < 0 || SYS(newfstatat, AT_FDCWD, "state", &state, 0) < 0) return 0;
  return own.st_dev == state.st_dev && own.st_ino == state.st_ino;
}
