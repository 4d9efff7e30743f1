/*
 * The calls that wait with a timeout (see time.h). The kernel would end them by real time. So the tracer removes the timeout,
 * and lets the call wait for its events alone. When the logical deadline has come, timers.c interrupts the call, and this file
 * makes the interruption look like a timeout.
 *
 * A "nap" is a sleep of less than a millisecond. It is no timer, and takes its real time at once. Runtimes nap to let a running
 * thread get on, so they must not wait until that thread is idle.
 *
 * Go's scheduler has a "monitor" thread, which naps for as long as the program works, and reads the clock in between. That
 * depends on the machine's speed alone. So all its sleeps count as naps, and nothing that it does moves a clock.
 */
#include <errno.h>
#include <linux/futex.h>

#include "system/system.h"
#include "tracer/time.h"

/* The kernel's own codes for an interrupted call. ERESTARTNOHAND repeats the call, unless a signal handler has run. */
#define ERESTARTSYS 512
#define ERESTARTNOHAND 514
#define ERESTART_RESTARTBLOCK 516
/* A timer cannot run out before the monitor's nap is over, so its naps are cut to this length. */
#define MONITOR_NAP_NS_MAX MILLISECOND_NS
#define NONE -1
/* The kernel must produce the result of this timeout itself, because it has to clear the sets of descriptors. */
#define REPEAT 1

static const struct wait {
  short call;
  /* The argument with the timeout, and the one that gets the time left. */
  signed char timeout, left;
  /* The timeout is a number of milliseconds, or points to a timeval or a timespec. */
  int unit_ns;
  int timed_out;
} WAITS[] = {
    {SYS_futex, 3, NONE, 1, -ETIMEDOUT},
    {SYS_epoll_pwait, 3, NONE, MILLISECOND_NS, 0},
    {SYS_nanosleep, 0, 1, 1, 0},
    {SYS_clock_nanosleep, 2, 3, 1, 0},
    {SYS_ppoll, 2, 2, 1, 0},
    {SYS_pselect6, 4, 4, 1, REPEAT},
    {SYS_rt_sigtimedwait, 2, NONE, 1, -EAGAIN},
    {SYS_semtimedop, 3, NONE, 1, -EAGAIN},
#ifdef __x86_64__
    {SYS_epoll_wait, 3, NONE, MILLISECOND_NS, 0},
    {SYS_poll, 2, NONE, MILLISECOND_NS, 0},
    {SYS_select, 4, 4, MICROSECOND_NS, REPEAT},
#endif
};

static const struct wait *wait_of(struct task *task) {
  for (const struct wait *wait = WAITS; wait < WAITS + sizeof WAITS / sizeof *WAITS; wait++)
    if (wait->call == task->call) return wait;
  return 0;
}

int is_timed_wait(struct task *task) {
  return wait_of(task) != 0;
}

static int is_sleep(struct task *task) {
  return task->call == SYS_nanosleep || task->call == SYS_clock_nanosleep;
}

static int futex_operation(struct task *task) {
  return task->call == SYS_futex ? (int)task->args[1] & FUTEX_CMD_MASK : FUTEX_WAIT;
}

static int has_deadline(struct task *task) {
  return task->call == SYS_clock_nanosleep ? task->args[1] & TIMER_ABSTIME : futex_operation(task) != FUTEX_WAIT;
}

/* Lets the kernel end the call after this much real time. */
static enum verdict wait_really(struct task *task, const struct wait *wait, long length_ns) {
  if (task->call == SYS_futex && has_deadline(task)) {
    int is_wall = task->args[1] & FUTEX_CLOCK_REALTIME || futex_operation(task) == FUTEX_LOCK_PI;
    length_ns += read_clock(is_wall ? CLOCK_REALTIME : CLOCK_MONOTONIC);
  } else if (has_deadline(task)) change_argument(task, 1, 0);
  long parts[] = {length_ns / SECOND_NS, length_ns % SECOND_NS / wait->unit_ns};
  if (wait->unit_ns == MILLISECOND_NS) change_argument(task, wait->timeout, length_ns / MILLISECOND_NS);
  else if (!lend(task, wait->timeout, parts, sizeof parts)) skip_call(task, wait->timed_out == REPEAT ? -EINTR : wait->timed_out);
  return FOLLOW;
}

static enum verdict nap(struct task *task, const struct wait *wait, long length_ns) {
  int is_cut = task->is_monitor && length_ns > MONITOR_NAP_NS_MAX;
  if (is_cut) length_ns = MONITOR_NAP_NS_MAX;
  if (!task->is_monitor) note_nap(task, length_ns);
  if (!task->is_monitor && revision >= TIMERS_AWAIT_WORK) wake_for_nap(task);
  task->nap_ends_ns = read_clock(CLOCK_MONOTONIC) + length_ns;
  return is_cut || has_deadline(task) ? wait_really(task, wait, length_ns) : PASS;
}

enum verdict before_wait(struct task *task) {
  const struct wait *wait = wait_of(task);
  long timeout = task->args[wait->timeout], kept_ns = task->timer.is_interrupted ? task->timer.deadline_ns : 0;
  long length_ns = wait->unit_ns == MILLISECOND_NS ? (int)timeout * MILLISECOND_NS : peek_length(task, timeout, wait->unit_ns);
  task->timer = (struct timer){0};
  if (length_ns < 0 || (length_ns == 0 && !has_deadline(task))) return PASS;
  if (has_deadline(task)) length_ns = time_until(length_ns);
  if (kept_ns) length_ns = kept_ns - monotonic_time();
  if (length_ns <= 0) return wait_really(task, wait, 0);
  /* A wait for a lock with priority inheritance cannot be interrupted. Its timeout guards against a fault, and is no timer. */
  if (futex_operation(task) != FUTEX_WAIT && futex_operation(task) != FUTEX_WAIT_BITSET) return wait_really(task, wait, length_ns);
  /* The monitor begins with this nap. Unlike glibc, it calls nanosleep(2), and it does not ask for the time left. */
  if (task->call == SYS_nanosleep && length_ns == GO_MONITOR_NAP_NS && !task->args[1] && task->id != task->process) task->is_monitor = 1;
  if (is_sleep(task) && (task->is_monitor || length_ns < MILLISECOND_NS - MICROSECOND_NS)) return nap(task, wait, length_ns);
  if (is_sleep(task)) {
    /* A sleep cannot do without its length. Polling no descriptors is the same. */
    for (int index = 1; index <= 3; index++) change_argument(task, index, 0);
    change_call(task, SYS_ppoll);
  } else change_argument(task, wait->timeout, wait->unit_ns == MILLISECOND_NS ? -1 : 0);
  set_timer(task, deadline_after(length_ns));
  return FOLLOW;
}

void after_wait(struct task *task, long result) {
  const struct wait *wait = wait_of(task);
  struct timer *timer = &task->timer;
  if (!timer->deadline_ns) return;
  timer->is_set = 0;
  int is_repeated = result == -ERESTARTSYS || result == -ERESTARTNOHAND || result == -ERESTART_RESTARTBLOCK;
  long left_ns = timer->deadline_ns > monotonic_time() ? timer->deadline_ns - monotonic_time() : 0;
  long parts[] = {left_ns / SECOND_NS, left_ns % SECOND_NS / wait->unit_ns};
  int tells_left = wait->left != NONE && (!is_sleep(task) || (left_ns > 0 && !has_deadline(task)));
  if (tells_left) poke(task, task->args[wait->left], parts, sizeof parts);
  if (left_ns == 0 && (is_repeated || result == -EINTR) && wait->timed_out != REPEAT) return set_result(task, wait->timed_out);
  /* With the other codes, the kernel would go on waiting without a timeout, or after a handler. */
  if (is_repeated) set_result(task, -ERESTARTNOHAND);
  timer->is_interrupted = is_repeated;
}
