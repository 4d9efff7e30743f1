/*
 * The two logical clocks (see time.h). A timer that runs out moves both by the same whole milliseconds.
 *
 * Reads must move a clock too, or a loop that waits for it would never end. But runtimes read the clocks for themselves, as
 * in garbage collection, and how often they do is chance. Such reads must not show in the program's timestamps. So the first
 * reads of the wall clock move nothing, and reads of the monotonic clock never move the wall clock.
 *
 * A request that sleeps can take the wall clock beyond the time of the next request. That is its "lead". The next request
 * begins after it, so that time does not go back. Only a request that the adapter has ended in order leaves a lead: how far
 * a program had come when it was killed differs between nodes.
 *
 * In the third revision no clock goes back, also across a restart, although a new tracer knows only the ledger's time. Within a
 * ledger, both clocks have a lead. Between ledgers, the adapter waits until real time has passed `latest_time`. A start has only
 * the millisecond before its request, and how far its timers get is chance. So the wall clock is "held" there, below a ceiling.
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
/* The third revision: work reads the clock too, so a thread's first lump comes only after this many reads. */
#define WORK_READS 50000
/* Programs take a monotonic time near 0 for "never". */
#define FIRST_UPTIME_NS (1000 * SECOND_NS)
/* The third revision's machine boots this often. A longer uptime overflows 31 bits of milliseconds, and later blurs a double's nanoseconds. */
#define BOOT_PERIOD_NS (20 * 86400 * SECOND_NS)
/* A held wall clock jumps by this much once it has been awaited for as long. One wait counts only in part, as it may be chance. */
#define HELD_STEP_NS (3 * SECOND_NS)
#define HELD_WAIT_NS_MAX SECOND_NS
#define HELD_READ_NS (30 * MICROSECOND_NS)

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
/* The third revision: the monotonic clock's lead, as a time of the wall clock, and its time at the last response. */
static long monotonic_lead_ns, answered_ns;
/* The third revision: waits and reads take the wall clock no further than this, and have tried to for `held_ns`. */
static long ceiling_ns = NEVER, held_ns;
/* Counts the moments, and the timers that have moved the clocks. The threads' credits begin anew with each. */
static long epochs, moments;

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

/* The time of day that belongs to the monotonic clock. */
static long monotonic_date(void) {
  return first_wall_ns + running_time();
}

long latest_time(void) {
  return wall_time() > monotonic_date() ? wall_time() : monotonic_date();
}

static void set_wall_clock(long time_ns) {
  wall_ns = time_ns;
  wall_added_ns = wall_reads = 0;
}

/* Keeps only the whole milliseconds that reads have added, so that a stray read is forgotten. The step is at least one. */
static long wall_time_after(long step_ns) {
  return wall_time() / MILLISECOND_NS * MILLISECOND_NS + wall_ns % MILLISECOND_NS + step_ns;
}

void move_wall_clock(long step_ns) {
  set_wall_clock(wall_time_after(step_ns));
}

/* The rest of the present millisecond is always free, for programs that wait for the next microsecond. */
void hold_wall_clock(long time_ns) {
  long least_ns = (wall_time() / MILLISECOND_NS + 1) * MILLISECOND_NS - MICROSECOND_NS;
  ceiling_ns = time_ns > least_ns ? time_ns : least_ns;
  held_ns = 0;
}

/* Returns how far the wall clock may go towards this time, for which the program has waited `waited_ns`. */
static long below_ceiling(long time_ns, long waited_ns) {
  if (time_ns <= ceiling_ns) return time_ns;
  held_ns += waited_ns < HELD_WAIT_NS_MAX ? waited_ns : HELD_WAIT_NS_MAX;
  if (held_ns < HELD_STEP_NS) return wall_time();
  hold_wall_clock(ceiling_ns + HELD_STEP_NS);
  return wall_time() + HELD_STEP_NS;
}

void advance_to(long deadline_ns) {
  long step_ns = deadline_ns - monotonic_ns;
  if (step_ns <= 0) return;
  set_wall_clock(below_ceiling(wall_time_after(step_ns), step_ns));
  monotonic_ns += step_ns;
  epochs++;
}

/* Time that passes in a start costs real time later. If no timer has run, no node has seen any pass, and none needs to. */
void reach_horizon(void) {
  if (ceiling_ns == NEVER || running_time() > 0) advance_to(horizon_ns);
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
  long step_ns = credit->wall_naps_ns;
  credit->wall_naps_ns = 0;
  if (++wall_reads > FREE_READS) step_ns += wall_reads > SPIN_READS ? SPIN_READ_NS : MICROSECOND_NS;
  if (step_ns > 0) wall_added_ns = below_ceiling(wall_time() + step_ns, step_ns + HELD_READ_NS) - wall_ns;
  return wall_time();
}

/* Each read adds a nanosecond, because programs divide by durations. */
static long read_monotonic_clock(struct task *task) {
  struct credit *credit = credit_of(task);
  if (++credit->monotonic_reads >= WORK_READS) task->spins_in = moments;
  int is_lump = credit->monotonic_reads % LUMP_READS == 0 && (revision < TIMERS_AWAIT_WORK || task->spins_in == moments);
  long step_ns = is_lump ? LUMP_READS * SPIN_READ_NS : 0;
  if (credit->monotonic_naps_ns >= LUMP_NAPS_NS) credit->monotonic_naps_ns -= LUMP_NAPS_NS, step_ns += LUMP_NAPS_NS;
  monotonic_ns += step_ns;
  return monotonic_ns + ++monotonic_added_ns;
}

int has_napped_for_lump(struct task *task) {
  return credit_of(task)->monotonic_naps_ns >= LUMP_NAPS_NS;
}

int spins_in_vain(struct task *task) {
  return credit_of(task)->monotonic_reads >= WORK_READS + moment.patience_ns / SPIN_READ_NS;
}

long count_read(struct task *task, int clock) {
  if (task->is_monitor) task->credit = (struct credit){0};
  switch (clock) {
    case CLOCK_REALTIME: case CLOCK_REALTIME_COARSE: case CLOCK_REALTIME_ALARM: case CLOCK_TAI: return read_wall_clock(credit_of(task));
    case CLOCK_MONOTONIC: case CLOCK_MONOTONIC_COARSE: case CLOCK_MONOTONIC_RAW: case CLOCK_BOOTTIME: case CLOCK_BOOTTIME_ALARM:
      return read_monotonic_clock(task);
    default: return read_monotonic_clock(task) - first_monotonic_ns;
  }
}

static void keep_lead(void) {
  if (is_leading) lead_ns = wall_time(), monotonic_lead_ns = monotonic_date();
  is_leading = 0;
}

/* In the second revision, the time after a response leaves no lead. */
void leave_request(void) {
  if (revision < STEADY_CLOCKS) keep_lead();
}

void forget_lead(void) {
  lead_ns = monotonic_lead_ns = is_leading = 0;
}

void begin_logical_clock(void) {
  keep_lead();
  long lag_ms = lead_ns / MILLISECOND_NS + 1 - moment.time_ns / MILLISECOND_NS;
  set_wall_clock(moment.time_ns + (lag_ms > 0 ? lag_ms : 0) * MILLISECOND_NS);
  epochs++, moments++;
}

/* Runtimes seed generators and name temporary files by the monotonic clock, so it begins at another time in each start. */
void enter_logical_clock(void) {
  first_wall_ns = wall_ns;
  long uptime_ns = moment.time_ns / MICROSECOND_NS % (1000 * SECOND_NS);
  if (revision >= STEADY_CLOCKS) {
    first_wall_ns -= first_wall_ns % MILLISECOND_NS;
    if (first_wall_ns <= monotonic_lead_ns) first_wall_ns = monotonic_lead_ns + MILLISECOND_NS;
    uptime_ns = first_wall_ns % BOOT_PERIOD_NS;
  }
  horizon_ns = first_monotonic_ns = monotonic_ns = FIRST_UPTIME_NS + uptime_ns;
  monotonic_added_ns = 0;
}

void end_request(void) {
  is_leading = 1;
  horizon_ns = answered_ns = monotonic_ns;
}

long catch_up(long time_ns) {
  long step_ns = (time_ns - first_wall_ns) / MILLISECOND_NS * MILLISECOND_NS - running_time();
  if (time_ns > ceiling_ns) time_ns = ceiling_ns - ceiling_ns % MILLISECOND_NS;
  if (time_ns > wall_time()) set_wall_clock(time_ns);
  if (step_ns > 0) monotonic_ns += step_ns;
  /* Time passes between two requests to one server, also if its monotonic clock is ahead of the ledger's. */
  if (revision >= STEADY_CLOCKS && monotonic_ns == answered_ns && next_in_world(0)) monotonic_ns += MILLISECOND_NS;
  return horizon_ns = monotonic_ns;
}

long extend_horizon(long length_ns) {
  leave_request();
  return horizon_ns += length_ns / MILLISECOND_NS * MILLISECOND_NS;
}
