/*
 * Answers the calls that read a clock. A thread has one of three: that of the simulated machine, which is here, or that of a
 * revision of the agreed world (standing-clock.c, logical-clock.c).
 */
#include "system/system.h"
#include "tracer/time.h"

long time_of(struct task *task) {
  if (task->number) return revision >= LOGICAL_CLOCK ? wall_time() : standing_time();
  long elapsed_ns = read_clock(CLOCK_REALTIME) - started_ns;
  return settings.clock_ns + (elapsed_ns < settings.frozen_ns ? 0 : elapsed_ns);
}

long read_logical_clock(struct task *task, int clock) {
  follow_alarms();
  /* How often a thread naps while another one works is chance, and computing takes no time. */
  if (revision >= TIMERS_AWAIT_WORK && has_napped_for_lump(task) && has_other_work(task)) task->credit.monotonic_naps_ns = 0;
  long before_ns = monotonic_time(), time_ns = count_read(task, clock);
  /* Work that reads the clock looks just like a loop that waits for a timer, so the third revision gives it much longer. */
  if (monotonic_time() > before_ns && (revision < TIMERS_AWAIT_WORK || spins_in_vain(task))) wake_overdue();
  return time_ns;
}

static long look(struct task *task, int clock) {
  if (IS_LOGICAL(task)) return read_logical_clock(task, clock);
  if (task->number) note_look(task);
  return time_of(task);
}

/* With a wrong address the call runs, and the kernel gives the error. */
void tell_time(struct task *task, int clock, long address, long unit_ns) {
  long time_ns = look(task, clock), parts[] = {time_ns / SECOND_NS, time_ns % SECOND_NS / unit_ns};
  if (poke(task, address, parts, sizeof parts)) skip_call(task, 0);
}

void tell_seconds(struct task *task, long address) {
  long seconds = look(task, CLOCK_REALTIME) / SECOND_NS;
  if (address == 0 || poke(task, address, &seconds, sizeof seconds)) skip_call(task, seconds);
}

static enum verdict replace_time(struct task *task, long address, long time_ns) {
  struct timespec time = {time_ns / SECOND_NS, time_ns % SECOND_NS};
  return replace(task, address, &time, sizeof time) ? FOLLOW : PASS;
}

/* The kernel waits by the real clock, so a deadline is converted for the duration of the call. */
enum verdict convert_deadline(struct task *task, long address) {
  struct timespec deadline;
  if (!peek(task, address, &deadline, sizeof deadline) || deadline.tv_sec < WALL_SECONDS_MIN || deadline.tv_sec >> 32) return PASS;
  if (deadline.tv_nsec < 0 || deadline.tv_nsec >= SECOND_NS) return PASS;
  long real_ns = deadline.tv_sec * SECOND_NS + deadline.tv_nsec - time_of(task) + read_clock(CLOCK_REALTIME);
  return replace_time(task, address, real_ns > 0 ? real_ns : 1);
}

/*
 * Go's monitor thread naps for 20 µs, and then moves a slow goroutine to a thread with other random numbers.
 * A run that must repeat exactly gives it a longer nap.
 */
enum verdict delay_go_monitor(struct task *task, long address) {
  struct timespec nap;
  if (task->number || read_clock(CLOCK_REALTIME) - started_ns >= settings.frozen_ns) return PASS;
  if (!peek(task, address, &nap, sizeof nap) || nap.tv_sec != 0 || nap.tv_nsec != GO_MONITOR_NAP_NS) return PASS;
  return replace_time(task, address, SECOND_NS / 2);
}
