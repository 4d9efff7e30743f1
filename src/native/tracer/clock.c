/*
 * The wall clock. In the agreed world it stands still within a moment, because no two machines are equally fast. It moves
 * only for a thread that evidently waits for it, and then in coarse steps, so that the wait ends at the same time everywhere.
 * The monotonic clock, by which runtimes run their timers, stays real.
 */
#include "system/system.h"
#include "tracer/world.h"

#define MILLISECOND_NS 1000000L
#define GO_MONITOR_NAP_NS 20000
/* A thread that spins on the clock moves it by about the time that its looks take. */
#define SPIN_LOOKS 10000
#define SPIN_STEP_NS (100 * MILLISECOND_NS)
/* A thread polls if it looks from the same place after this many pauses, with few looks and no other work between them. */
#define POLL_PAUSES 4
#define POLL_LOOKS_MAX 16
/* No machine has been up for this long, so a later deadline is one of the wall clock. */
#define WALL_SECONDS_MIN 500000000L

static long agreed_ns, moments;

long time_of(struct task *task) {
  if (task->number) return agreed_ns;
  long elapsed_ns = read_clock(CLOCK_REALTIME) - started_ns;
  return settings.clock_ns + (elapsed_ns < settings.frozen_ns ? 0 : elapsed_ns);
}

void begin_clock(long time_ns) {
  agreed_ns = time_ns > agreed_ns ? time_ns : agreed_ns + MILLISECOND_NS;
  moments++;
}

void note_pause(void) {
  moments++;
}

static void note_look(struct task *task) {
  struct looks *looks = &task->looks;
  long now_ns = read_clock(CLOCK_MONOTONIC);
  if (moment.patience_ns == 0) return;
  if (looks->moment != moments) *looks = (struct looks){.moment = moments, .since_ns = now_ns, .last_ns = now_ns, .base_ns = agreed_ns};
  if (++looks->count % SPIN_LOOKS == 0) agreed_ns += SPIN_STEP_NS;
  if (looks->has_slept || now_ns - looks->last_ns >= MILLISECOND_NS) {
    int is_repeat = !looks->has_worked && looks->place == task->stack && looks->count - looks->count_at_pause <= POLL_LOOKS_MAX;
    if (looks->has_slept) looks->pauses = POLL_PAUSES;
    else if (is_repeat) looks->pauses++;
    else looks->pauses = 0, looks->since_ns = now_ns, looks->base_ns = agreed_ns;
    if (looks->pauses >= POLL_PAUSES && now_ns - looks->since_ns >= moment.patience_ns) {
      long steps = (now_ns - looks->since_ns) / moment.patience_ns;
      looks->base_ns += steps * moment.patience_ns;
      looks->since_ns += steps * moment.patience_ns;
      /* Threads that wait side by side share their steps, or the clock would outrun the ledgers and go back at a restart. */
      if (agreed_ns < looks->base_ns) agreed_ns = looks->base_ns;
    }
    looks->place = task->stack;
    looks->count_at_pause = looks->count;
    looks->has_slept = looks->has_worked = 0;
  }
  looks->last_ns = now_ns;
}

static long look(struct task *task) {
  if (task->number) note_look(task);
  return time_of(task);
}

/* With a wrong address the call runs, and the kernel gives the error. */
void tell_time(struct task *task, long address, long unit_ns) {
  long time_ns = look(task), parts[] = {time_ns / SECOND_NS, time_ns % SECOND_NS / unit_ns};
  if (poke(task, address, parts, sizeof parts)) skip_call(task, 0);
}

void tell_seconds(struct task *task, long address) {
  long seconds = look(task) / SECOND_NS;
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
