/*
 * Decides when a wait runs out (see time.h). It happens only while the program is idle, to one thread at a time, and in the
 * order of the deadlines. Timers are in one of three states:
 *
 *   running   in a request, a start or a shutdown. A wait also takes its real time, because the adapter's limits are real.
 *   frozen    after a response. How long the adapter and the node take then differs between machines, so it must not count.
 *   driven    while the adapter is held in an order that lets an exact time pass. Waits then take no real time.
 */
#include <linux/ptrace.h>

#include "system/system.h"
#include "tracer/time.h"

/* A busy program is looked at again after this share of the time that it has been busy, within these bounds. */
#define BACKOFF_SHARE 4
#define BACKOFF_NS_MIN (100 * MICROSECOND_NS)
#define BACKOFF_NS_MAX (10 * MILLISECOND_NS)
/* Driving a timer that ticks every millisecond would take seconds. So after this many wakes, the clocks move in larger steps. */
#define EXACT_WAKES 64
#define COARSE_STEP_NS (10 * MILLISECOND_NS)
/* If the tracer has not run for this long, the whole machine has stood still, which is not the program's fault. */
#define STALL_NS (250 * MILLISECOND_NS)
/* A shell also polls for children that are meant to run on. */
#define POLL_HOLD_NS_MAX SECOND_NS

static int are_running;
/* How many driven timers have moved the clocks since timers last ran by themselves. */
static long wakes;
/* While timers are driven: the adapter, the monotonic time to reach, and the real times of giving up and of the last step. */
static struct task *driver;
static long horizon_ns, give_up_ns, stepped_ns;
/* Real times: when there may be something to do, and since when it has waited for the program to become idle. */
static long next_look_ns = NEVER, busy_since_ns;

static void look_by(long time_ns) {
  if (time_ns < next_look_ns) next_look_ns = time_ns;
}

static void start_real_wait(struct timer *timer) {
  timer->real_due_ns = read_clock(CLOCK_MONOTONIC) + timer->deadline_ns - monotonic_time();
  if (are_running) look_by(timer->real_due_ns);
}

void set_timer(struct task *task, long deadline_ns) {
  task->timer = (struct timer){.deadline_ns = deadline_ns, .is_set = 1};
  task->nap_ends_ns = 0;
  start_real_wait(&task->timer);
  /* This may have been the last busy thread. */
  if (driver) look_by(0);
}

void let_timers_run(int is_allowed) {
  if (is_allowed) wakes = 0;
  are_running = is_allowed;
  reset_alarms(is_allowed);
  for (struct task *task = 0; is_allowed && (task = next_in_world(task));)
    if (task->timer.is_set) start_real_wait(&task->timer);
}

void note_thread_end(void) {
  if (next_look_ns != NEVER) look_by(0);
}

enum verdict hold_poll(struct task *task) {
  task->poll_held_until_ns = read_clock(CLOCK_MONOTONIC) + POLL_HOLD_NS_MAX;
  look_by(0);
  return HOLD;
}

static int is_earlier(struct task *a, struct task *b) {
  return a->timer.deadline_ns != b->timer.deadline_ns ? a->timer.deadline_ns < b->timer.deadline_ns : a->birth < b->birth;
}

/* Returns the thread whose wait ends first, if it ends by this time. */
static struct task *find_earliest(long limit_ns) {
  struct task *first = 0;
  for (struct task *task = 0; (task = next_in_world(task));)
    if (task->timer.is_set && task->timer.deadline_ns <= limit_ns && (!first || is_earlier(task, first))) first = task;
  return first;
}

long calm_time(void) {
  if (may_alarm_ring() || has_untimed_work()) return 0;
  struct task *first = find_earliest(NEVER);
  return first ? first->timer.deadline_ns - monotonic_time() : NEVER;
}

static struct task *find_held_poll(void) {
  struct task *first = 0;
  for (struct task *task = 0; (task = next_in_world(task));)
    if (task->poll_held_until_ns && (!first || task->birth < first->birth)) first = task;
  return first;
}

static void wake(struct task *task) {
  long time_ns = task->timer.deadline_ns;
  if (driver && time_ns > monotonic_time() && ++wakes > EXACT_WAKES) time_ns += (horizon_ns - time_ns) % COARSE_STEP_NS;
  advance_to(time_ns);
  task->timer.is_set = 0;
  SYS(ptrace, PTRACE_INTERRUPT, task->id);
}

void wake_overdue(void) {
  for (struct task *task; (task = find_earliest(monotonic_time()));) wake(task);
}

void wake_for_nap(struct task *napper) {
  struct task *first = find_earliest(monotonic_time());
  if (first && !has_other_work(napper)) wake(first);
}

enum verdict run_timers_until(long limit_ns, long patience_ns, struct task *adapter) {
  /* This is the usual case before a request, when the adapter has just found the program idle. */
  if (limit_ns <= monotonic_time() && !find_earliest(limit_ns)) return PASS;
  driver = adapter;
  horizon_ns = limit_ns;
  stepped_ns = read_clock(CLOCK_MONOTONIC);
  give_up_ns = stepped_ns + patience_ns;
  look_by(0);
  return HOLD;
}

static void stop_driving(void) {
  reach_horizon();
  release(driver, PASS);
  driver = 0;
}

/* Takes one step if the program is idle. Returns the real time of the next look. */
static long take_step(long now_ns) {
  struct task *poller = find_held_poll(), *first = find_earliest(driver ? horizon_ns : NEVER);
  if (!poller && !driver && (!are_running || !first || now_ns < first->timer.real_due_ns)) {
    busy_since_ns = 0;
    return are_running && first ? first->timer.real_due_ns : NEVER;
  }
  /* A thread that naps may be waiting for just this timer, and ending it moves no clock. */
  int is_overdue = first && first->timer.deadline_ns <= monotonic_time();
  if (now_ns - stepped_ns > STALL_NS) give_up_ns += now_ns - stepped_ns - STALL_NS;
  stepped_ns = now_ns;
  if (driver && now_ns >= give_up_ns) {
    ignore_busy_threads();
    stop_driving();
  } else if (poller && (now_ns >= poller->poll_held_until_ns || is_idle(0, 0, 0))) {
    poller->poll_held_until_ns = 0;
    release(poller, FOLLOW);
  } else if (!poller && is_idle(!driver, !is_overdue, first != 0)) {
    if (first) wake(first);
    else stop_driving();
  } else {
    if (!busy_since_ns) busy_since_ns = now_ns;
    long pause_ns = (now_ns - busy_since_ns) / BACKOFF_SHARE;
    return now_ns + (pause_ns < BACKOFF_NS_MIN ? BACKOFF_NS_MIN : pause_ns > BACKOFF_NS_MAX ? BACKOFF_NS_MAX : pause_ns);
  }
  busy_since_ns = 0;
  return now_ns + BACKOFF_NS_MIN;
}

long run_timers(void) {
  if (next_look_ns == NEVER) return NEVER;
  long now_ns = read_clock(CLOCK_MONOTONIC);
  if (now_ns >= next_look_ns) next_look_ns = take_step(now_ns);
  return next_look_ns == NEVER ? NEVER : next_look_ns - now_ns;
}
