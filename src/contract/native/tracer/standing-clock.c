/*
 * The wall clock of the first revision, which release 0.4 has. Stored ledgers depend on these rules, so they must not change.
 *
 * The clock stands still within a moment, because no two machines are equally fast. It moves only for a thread that evidently
 * waits for it, and then in coarse steps, so that the wait ends at the same time everywhere. The monotonic clock stays real.
 */
#include "system/system.h"
#include "tracer/world.h"

/* A thread that spins on the clock moves it by about the time that its looks take. */
#define SPIN_LOOKS 10000
#define SPIN_STEP_NS (100 * MILLISECOND_NS)
/* A thread polls if it looks from the same place after this many pauses, with few looks and no other work between them. */
#define POLL_PAUSES 4
#define POLL_LOOKS_MAX 16

static long agreed_ns, moments;

long standing_time(void) {
  return agreed_ns;
}

void begin_standing_clock(long time_ns) {
  agreed_ns = time_ns > agreed_ns ? time_ns : agreed_ns + MILLISECOND_NS;
  moments++;
}

void note_pause(void) {
  moments++;
}

void note_look(struct task *task) {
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
