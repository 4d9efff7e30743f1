/*
 * The times of files in the first revision, which release 0.4 has. Stored ledgers depend on these rules, so they must not change.
 *
 * No change is watched. A file gets the present time of the standing clock (standing-clock.c) whenever it shows a new real time.
 */
#include "system/system.h"
#include "tracer/files.h"

#define SET_TIMES 256

/* The latest real time that a file has shown. */
static long newest_ns;
/* Times that the program has given to files. They are agreed already. */
static long set_times[SET_TIMES];
static unsigned set_count;

void forget_set_times(void) {
  set_count = 0;
}

void note_set_times(struct task *task, long address) {
  struct timespec times[2];
  if (peek(task, address, times, sizeof times) && times[1].tv_nsec < SECOND_NS) set_times[set_count++ % SET_TIMES] = TO_NS(times[1]);
}

long begin_standing_files(long settled_ns) {
  if (settled_ns == 0) newest_ns = settled_ns = read_clock(CLOCK_REALTIME);
  for (int naps = 0; naps < TICK_POLLS_MAX && read_clock(CLOCK_REALTIME_COARSE) <= newest_ns; naps++)
    SYS(nanosleep, &(struct timespec){.tv_nsec = TICK_POLL_NS});
  newest_ns = 0;
  return settled_ns;
}

long date_standing_file(struct task *task, struct file *file, long real_ns, long entered_ns, long settled_ns) {
  for (unsigned index = 0; index < set_count && index < SET_TIMES; index++)
    if (set_times[index] == real_ns && real_ns >= 0) return real_ns;
  if (settled_ns == 0 || real_ns <= settled_ns || !file) return entered_ns;
  if (real_ns > newest_ns && real_ns <= read_clock(CLOCK_REALTIME)) newest_ns = real_ns;
  if (file->real_ns != real_ns) file->real_ns = real_ns, file->agreed_ns = time_of(task);
  return file->agreed_ns;
}
