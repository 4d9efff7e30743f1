/*
 * The two clocks of the second edition (see time.h). A timer that runs out moves both by the same whole milliseconds.
 *
 * Reads must move a clock too, or a loop that waits for it would never end. But runtimes read the clocks for themselves, as
 * in garbage collection, and how often they do is chance. Such reads must not show in the program's timestamps. So the first
 * reads of the wall clock move nothing, and reads of the monotonic clock never move the wall clock.
 *
 * A request that sleeps can take the wall clock beyond the time of the next request. That is its "lead". The next request
 * begins after it, so that time does not go back. Only a request that the adapter has ended in order leaves a lead: how far
 * a program had come when it was killed differs between nodes.
 */
#include "system/system.h"
#include "tracer/time.h"

/* The wall clock stands for this many reads after each move. Then each read adds a microsecond. */
#define FREE_READS 256
/* After this many reads a thread evidently spins, and each read adds about the real time that it takes. */
#define SPIN_READS 10000
#define SPIN_READ_NS (10 * MICROSECOND_NS)
/* A thread's reads and naps move the monotonic clock only in such lumps, which an ordinary request does not reach. */
#define LUMP_READS 1000
#define LUMP_NAPS_NS (100 * MILLISECOND_NS)
/* Programs take a monotonic time near 0 for "never". */
#define FIRST_UPTIME_NS (1000 * SECOND_NS)

/* Each clock is a base, plus what reads have added. Timers go by the monotonic base alone, so stray reads cannot shift them. */
static long wall_ns, wall_added_ns, wall_reads;
static long monotonic_ns, monotonic_added_ns;
/* Both clocks at the program's start. */
static long first_wall_ns, first_monotonic_ns;
/* The monotonic time up to which the adapter has let timers run. */
static long horizon_ns;
/* The wall clock may not go back behind `lead_ns`. While `is_leading`, the present time will become that. */
static long lead_ns;
static int is_leading;
/* Counts the moments, and the timers that have moved the clocks. The threads' credits begin anew with each. */
static long epochs;

long wall_time(void) {
  return wall_ns + wall_added_ns;
}

long wall_time_without_reads(void) {
  return wall_ns;
}

long monotonic_time(void) {
  return monotonic_ns;
}

long running_time(void) {
  return monotonic_ns - first_monotonic_ns;
}

static void set_wall_clock(long time_ns) {
  wall_ns = time_ns;
  wall_added_ns = wall_reads = 0;
}

/* Keeps only the whole milliseconds that reads have added, so that a stray read is forgotten. The step is at least one. */
void move_wall_clock(long step_ns) {
  set_wall_clock(wall_time() / MILLISECOND_NS * MILLISECOND_NS + wall_ns % MILLISECOND_NS + step_ns);
}

void advance_to(long deadline_ns) {
  long step_ns = deadline_ns - monotonic_ns;
  if (step_ns <= 0) return;
  move_wall_clock(step_ns);
  monotonic_ns += step_ns;
  epochs++;
}

long time_until(long deadline_ns) {
  return deadline_ns - (deadline_ns / SECOND_NS >= WALL_SECONDS_MIN ? wall_time() : monotonic_ns + monotonic_added_ns);
}

/* Rounds up to whole milliseconds, as event loops do. The last microsecond does not count: it is an error of rounding. */
long deadline_after(long length_ns) {
  long ms = (length_ns - MICROSECOND_NS + MILLISECOND_NS - 1) / MILLISECOND_NS;
  return monotonic_ns + (ms > 0 ? ms : 1) * MILLISECOND_NS;
}

static struct credit *credit_of(struct task *task) {
  if (task->credit.epoch != epochs) task->credit = (struct credit){.epoch = epochs};
  return &task->credit;
}

void note_nap(struct task *task, long length_ns) {
  credit_of(task)->wall_naps_ns += length_ns;
  credit_of(task)->monotonic_naps_ns += length_ns;
}

static long read_wall_clock(struct credit *credit) {
  wall_added_ns += credit->wall_naps_ns;
  credit->wall_naps_ns = 0;
  if (++wall_reads > FREE_READS) wall_added_ns += wall_reads > SPIN_READS ? SPIN_READ_NS : MICROSECOND_NS;
  return wall_time();
}

/* Each read adds a nanosecond, because programs divide by durations. */
static long read_monotonic_clock(struct credit *credit) {
  long step_ns = ++credit->monotonic_reads % LUMP_READS ? 0 : LUMP_READS * SPIN_READ_NS;
  if (credit->monotonic_naps_ns >= LUMP_NAPS_NS) credit->monotonic_naps_ns -= LUMP_NAPS_NS, step_ns += LUMP_NAPS_NS;
  monotonic_ns += step_ns;
  return monotonic_ns + ++monotonic_added_ns;
}

long count_read(struct task *task, int clock) {
  if (task->is_monitor) task->credit = (struct credit){0};
  switch (clock) {
    case CLOCK_REALTIME: case CLOCK_REALTIME_COARSE: case CLOCK_REALTIME_ALARM: case CLOCK_TAI: return read_wall_clock(credit_of(task));
    case CLOCK_MONOTONIC: case CLOCK_MONOTONIC_COARSE: case CLOCK_MONOTONIC_RAW: case CLOCK_BOOTTIME: case CLOCK_BOOTTIME_ALARM:
      return read_monotonic_clock(credit_of(task));
    default: return read_monotonic_clock(credit_of(task)) - first_monotonic_ns;
  }
}

void keep_lead(void) {
  if (is_leading) lead_ns = wall_time();
  is_leading = 0;
}

void forget_lead(void) {
  lead_ns = is_leading = 0;
}

void begin_logical_clock(void) {
  keep_lead();
  long lag_ms = lead_ns / MILLISECOND_NS + 1 - moment.time_ns / MILLISECOND_NS;
  set_wall_clock(moment.time_ns + (lag_ms > 0 ? lag_ms : 0) * MILLISECOND_NS);
  epochs++;
}

/* Runtimes seed generators and name temporary files by the monotonic clock, so it begins at another time in each start. */
void enter_logical_clock(void) {
  first_wall_ns = wall_ns;
  horizon_ns = first_monotonic_ns = monotonic_ns = FIRST_UPTIME_NS + moment.time_ns / MICROSECOND_NS % (1000 * SECOND_NS);
  monotonic_added_ns = 0;
}

void end_request(void) {
  is_leading = 1;
  horizon_ns = monotonic_ns;
}

long catch_up(long time_ns) {
  long step_ns = (time_ns - first_wall_ns) / MILLISECOND_NS * MILLISECOND_NS - running_time();
  if (time_ns > wall_time()) set_wall_clock(time_ns);
  if (step_ns > 0) monotonic_ns += step_ns;
  return horizon_ns = monotonic_ns;
}

/* This time leaves no lead, because the adapter may guess from real file times whether to let it pass. */
long extend_horizon(long length_ns) {
  keep_lead();
  return horizon_ns += length_ns / MILLISECOND_NS * MILLISECOND_NS;
}
