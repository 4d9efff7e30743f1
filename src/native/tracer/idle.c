/*
 * Finds out whether the program is idle, which means that only a timer can make it go on (see time.h).
 *
 * The tracer does not see most calls that block, so it asks the scheduler through /proc. One pass over the threads proves
 * nothing, because a later one may wake an earlier one meanwhile. So it takes two passes. If both find every thread asleep,
 * and the counts of context switches are equal, then all slept at the same instant.
 */
#include <fcntl.h>
#include <sys/wait.h>

#include "system/system.h"
#include "tracer/time.h"

#define BUSY -1
/* A thread that has ended a nap so lately is taken to be in a series of naps. */
#define NAP_GAP_NS (5 * MILLISECOND_NS)
/* Such a thread may be about to hand work to another. If it has not in this time, it only polls. */
#define NAP_PATIENCE_NS (25 * MILLISECOND_NS)

/*
 * The JVM compiles in the background for many seconds, and the adapter should not be held for that. But in a request, another
 * thread may be waiting for a compiler, so a timer must not run out then.
 */
static int ignores_compilers;

/* Returns how often a sleeping thread has run, or BUSY. */
static long count_runs(long id, int is_stopped) {
  static char text[1 << 14];
  char path[32];
  append_text(append(path, "/proc/", id), "/status");
  long file = SYS(openat, AT_FDCWD, path, O_RDONLY), size = SYS(read, file, text, sizeof text - 1);
  SYS(close, file);
  text[size < 0 ? 0 : size] = 0;
  const char *state = find_after(text, "\nState:\t");
  if (!state) return BUSY;
  if (ignores_compilers && (starts_with(text, "Name:\tC1 CompilerThre") || starts_with(text, "Name:\tC2 CompilerThre"))) return 0;
  /* A first thread that has ended stays until the others have. Any other zombie is about to wake its parent. */
  if (*state == 'Z') return find_after(state, "\nThreads:\t1\n") ? BUSY : 0;
  const char *voluntary = *state == (is_stopped ? 't' : 'S') ? find_after(state, "\nvoluntary_ctxt_switches:\t") : 0;
  return voluntary ? parse_number(voluntary) : BUSY;
}

static int is_ignored(struct task *task) {
  return task->is_restless || task->poll_held_until_ns;
}

static int is_napping(struct task *task, long now_ns) {
  return now_ns < task->nap_ends_ns + NAP_GAP_NS;
}

/* Returns a number that changes whenever a thread runs, apart from those that nap. Returns BUSY if any is not asleep. */
static long sum_runs(int includes_adapter, long now_ns) {
  /* The thread that was busy last time most likely still is, and looking at it first spares the others. */
  static struct task *suspect;
  if (suspect && suspect->number && !is_ignored(suspect) && count_runs(suspect->id, suspect->is_stopped) == BUSY) return BUSY;
  suspect = 0;
  long sum = includes_adapter ? count_runs(first_id, 0) : 0;
  for (struct task *task = 0; sum != BUSY && (task = next_in_world(task));) {
    long runs = is_ignored(task) ? 0 : count_runs(task->id, task->is_stopped);
    if (runs == BUSY) return suspect = task, BUSY;
    if (!is_napping(task, now_ns)) sum += runs;
  }
  return sum;
}

/* A stopped thread that has been continued looks the same until the tracer has heard of it. */
static int has_news(void) {
  siginfo_t info = {0};
  SYS(waitid, P_ALL, 0, &info, WEXITED | WSTOPPED | WNOHANG | WNOWAIT | __WALL);
  return info.si_pid != 0;
}

int is_idle(int includes_adapter, int awaits_naps) {
  static long last_sum, unchanged_since_ns;
  ignores_compilers = !includes_adapter;
  long now_ns = read_clock(CLOCK_MONOTONIC), sum = sum_runs(includes_adapter, now_ns);
  if (sum == BUSY || sum != sum_runs(includes_adapter, now_ns) || has_news()) return 0;
  int has_napper = 0;
  for (struct task *task = 0; (task = next_in_world(task));) has_napper |= is_napping(task, now_ns);
  if (!has_napper || !awaits_naps) return 1;
  /* The adapter polls while a server starts, which is no work of the program. */
  if (includes_adapter) sum = sum_runs(0, now_ns);
  if (sum == BUSY) return 0;
  if (sum != last_sum) last_sum = sum, unchanged_since_ns = now_ns;
  return now_ns - unchanged_since_ns >= NAP_PATIENCE_NS;
}

void ignore_busy_threads(void) {
  for (struct task *task = 0; (task = next_in_world(task));)
    if (!is_ignored(task) && count_runs(task->id, task->is_stopped) == BUSY) task->is_restless = 1;
}
