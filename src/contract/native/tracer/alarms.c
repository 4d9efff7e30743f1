/*
 * "Alarms" are the timers that send a signal or make a descriptor readable: alarm(2), setitimer(2), timer_settime(2) and
 * timerfd_settime(2). The tracer cannot ring them, so the kernel does, by real time. A program that is woken by one must find
 * that its deadline has come. So once an alarm has rung, the next read of a clock moves the clocks to its deadline.
 *
 * That is agreed if the program has waited for the alarm, and not if it was still working. To keep alarms in the background
 * from moving the clocks, one counts only in the request or start that has set it.
 */
#include <errno.h>
#include <sys/time.h>

#include "system/system.h"
#include "tracer/time.h"

#define ALARMS 64
/* No ledger waits longer for a save. A longer alarm is a watchdog, which many servers set in each request. */
#define SHORT_ALARM_NS (20 * SECOND_NS)

static struct alarm {
  /* A process has one interval timer, and any number of the other two kinds. */
  long process, kind, id;
  long deadline_ns, real_due_ns, interval_ns;
} alarms[ALARMS];
static int count, are_counted;
/*
 * The monotonic time by which all short alarms have rung, also those that do not count or were cancelled. By real time, a node
 * that catches up or replays would expect an alarm where the others have not.
 */
static long rung_ns;

int may_alarm_ring(void) {
  return monotonic_time() < rung_ns;
}

void reset_alarms(int are_followed) {
  count = 0;
  are_counted = are_followed;
}

void follow_alarms(void) {
  for (struct alarm *alarm = alarms + count; alarm-- > alarms;) {
    long late_ns = read_clock(CLOCK_MONOTONIC) - alarm->real_due_ns;
    if (late_ns < 0) continue;
    long missed_ns = alarm->interval_ns ? late_ns - late_ns % alarm->interval_ns : 0;
    long left_ns = alarm->deadline_ns + missed_ns - monotonic_time();
    if (left_ns > 0) advance_to(deadline_after(left_ns));
    alarm->deadline_ns += missed_ns + alarm->interval_ns;
    alarm->real_due_ns += missed_ns + alarm->interval_ns;
    if (!alarm->interval_ns) *alarm = alarms[--count];
  }
}

/* A length of 0 cancels the alarm. */
static void note_alarm(struct task *task, long kind, int id, long length_ns, long interval_ns) {
  follow_alarms();
  for (struct alarm *alarm = alarms + count; alarm-- > alarms;)
    if (alarm->process == task->process && alarm->kind == kind && alarm->id == id) *alarm = alarms[--count];
  if (length_ns <= 0) return;
  long last_ns = interval_ns ? NEVER : monotonic_time() + length_ns;
  if (length_ns <= SHORT_ALARM_NS && last_ns > rung_ns) rung_ns = last_ns;
  if (!are_counted || count == ALARMS) return;
  alarms[count++] = (struct alarm){task->process, kind, id, monotonic_time() + length_ns, read_clock(CLOCK_MONOTONIC) + length_ns, interval_ns};
}

enum verdict before_alarm(struct task *task) {
  long *args = task->args;
#ifdef __x86_64__
  if (task->call == SYS_alarm) return note_alarm(task, SYS_setitimer, ITIMER_REAL, (unsigned)args[0] * SECOND_NS, 0), PASS;
#endif
  if (task->call == SYS_timer_delete) return note_alarm(task, SYS_timer_settime, args[0], 0, 0), PASS;
  int is_interval_timer = task->call == SYS_setitimer;
  if (is_interval_timer && (int)args[0] != ITIMER_REAL) return PASS;
  /* The interval comes first, and the time of the first ring follows. */
  long times = args[is_interval_timer ? 1 : 2], unit_ns = is_interval_timer ? MICROSECOND_NS : 1;
  long interval_ns = peek_length(task, times, unit_ns), length_ns = peek_length(task, times + sizeof(struct timespec), unit_ns);
  if (interval_ns < 0 || length_ns < 0) return PASS;
  int has_deadline = !is_interval_timer && args[1] & TIMER_ABSTIME && length_ns > 0;
  if (has_deadline) length_ns = time_until(length_ns) > 0 ? time_until(length_ns) : 1;
  note_alarm(task, task->call, args[0], length_ns, interval_ns);
  if (!has_deadline) return PASS;
  /* The kernel does not know the logical clocks, so it gets a length. */
  long parts[] = {interval_ns / SECOND_NS, interval_ns % SECOND_NS, length_ns / SECOND_NS, length_ns % SECOND_NS};
  if (!lend(task, 2, parts, sizeof parts)) return skip_call(task, -ENOMEM), PASS;
  change_argument(task, 1, 0);
  return FOLLOW;
}
