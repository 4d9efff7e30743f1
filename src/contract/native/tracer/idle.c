/*
 * Finds out whether the program is idle, which means that only a timer can make it go on (see time.h).
 *
 * The tracer does not see most calls that block, so it asks the scheduler through /proc. One pass over the threads proves
 * nothing, because a later one may wake an earlier one meanwhile. So it takes two passes. If both find every thread asleep,
 * and the counts of context switches are equal, then all slept at the same instant.
 *
 * Work can still be under way while every thread is shown as asleep, above all on an overloaded machine:
 *
 *   - A thread is marked as asleep a little before it sleeps, and can lose its processor in between.
 *   - A thread may begin its nap long after it has asked for it.
 *   - The adapter may wait for one of its own threads, as in garbage collection. It waits for the program only in its event loop.
 *   - The kernel may deliver a packet on the loopback after its sender has gone to sleep.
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

int has_own_network;

/* Returns the next part of a file, until the next call. It has room for the largest page, so /proc gives whole lines. */
static const char *read_text(long file) {
  static char text[(1 << 16) + 1];
  long size = SYS(read, file, text, sizeof text - 1);
  text[size < 0 ? 0 : size] = 0;
  return text;
}

static const char *read_about(long id, const char *name) {
  char path[32];
  append_text(append(path, "/proc/", id), name);
  long file = SYS(openat, AT_FDCWD, path, O_RDONLY);
  const char *text = read_text(file);
  SYS(close, file);
  return text;
}

static int is_ignored_compiler(const char *status) {
  return ignores_compilers && (starts_with(status, "Name:\tC1 CompilerThre") || starts_with(status, "Name:\tC2 CompilerThre"));
}

/* Returns how often a sleeping thread has run, or BUSY. */
static long count_runs(long id, int is_stopped) {
  const char *text = read_about(id, "/status"), *state = find_after(text, "\nState:\t");
  if (!state) return BUSY;
  if (is_ignored_compiler(text)) return 0;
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

static int is_event_loop(long call) {
#ifdef __x86_64__
  if (call == SYS_epoll_wait) return 1;
#endif
  return call == SYS_epoll_pwait;
}

/*
 * Whether threads that are shown as asleep only wait for an event. The kernel names a thread's call once the thread has
 * really left the processor, and else says "running". Where it does not tell, the thread's state must do.
 */
static int are_all_waiting(int includes_adapter, long now_ns) {
  const char *call = includes_adapter ? read_about(first_id, "/syscall") : "";
  if (*call && !is_event_loop(parse_number(call))) return 0;
  for (struct task *task = 0; (task = next_in_world(task));) {
    if (is_ignored(task) || task->is_stopped || is_napping(task, now_ns)) continue;
    call = read_about(task->id, "/syscall");
    /* waits.c turns all sleeps but naps into other calls. */
    int is_busy = *call == 'r' || parse_number(call) == SYS_nanosleep || parse_number(call) == SYS_clock_nanosleep;
    if (is_busy && !is_ignored_compiler(read_about(task->id, "/status"))) return 0;
  }
  return 1;
}

/*
 * Whether a TCP socket in this table has sent something that is not yet acknowledged: its timer is of the kind 01. Once it
 * has had to send again, the receiver is out of room, and may itself wait for a timer.
 */
static int lists_packet(const char *table) {
  long file = SYS(openat, AT_FDCWD, table, O_RDONLY);
  int is_found = 0;
  for (const char *text; !is_found && *(text = read_text(file));)
    while (!is_found && (text = find_after(text, " 01:"))) is_found = starts_with(find_after(text, " ") ?: "", "00000000 ");
  SYS(close, file);
  return is_found;
}

/* Reading the tables takes milliseconds, so it is repeated only once TCP's counters show new traffic. */
static int has_packet_under_way(void) {
  static unsigned long calm_hash;
  if (!has_own_network) return 0;
  /* The first such line has the names of the counters. */
  const char *names = find_after(read_about(first_id, "/net/snmp"), "\nTcp: "), *at = names ? find_after(names, "\nTcp: ") : 0;
  unsigned long hash = 0;
  for (; at && *at && *at != '\n'; at++) hash = 257 * hash + *at;
  if (hash && hash == calm_hash) return 0;
  if (lists_packet("/proc/net/tcp") || lists_packet("/proc/net/tcp6")) return 1;
  calm_hash = hash;
  return 0;
}

/* A stopped thread that has been continued looks the same until the tracer has heard of it. */
static int has_news(void) {
  siginfo_t info = {0};
  SYS(waitid, P_ALL, 0, &info, WEXITED | WSTOPPED | WNOHANG | WNOWAIT | __WALL);
  return info.si_pid != 0;
}

int is_idle(int includes_adapter, int awaits_naps, int awaits_packets) {
  static long last_sum, unchanged_since_ns;
  ignores_compilers = !includes_adapter;
  long now_ns = read_clock(CLOCK_MONOTONIC), sum = sum_runs(includes_adapter, now_ns);
  if (sum == BUSY || !are_all_waiting(includes_adapter, now_ns) || (awaits_packets && has_packet_under_way())) return 0;
  if (sum != sum_runs(includes_adapter, now_ns) || has_news()) return 0;
  int has_napper = 0;
  for (struct task *task = 0; (task = next_in_world(task));) has_napper |= is_napping(task, now_ns);
  if (!has_napper || !awaits_naps) return 1;
  /* The adapter polls while a server starts, which is no work of the program. */
  if (includes_adapter) sum = sum_runs(0, now_ns);
  if (sum == BUSY) return 0;
  if (sum != last_sum) last_sum = sum, unchanged_since_ns = now_ns;
  return now_ns - unchanged_since_ns >= NAP_PATIENCE_NS;
}

int has_other_work(struct task *task) {
  long now_ns = read_clock(CLOCK_MONOTONIC);
  for (struct task *other = 0; (other = next_in_world(other));) {
    if (other == task || other->is_monitor || is_ignored(other) || is_napping(other, now_ns)) continue;
    if (count_runs(other->id, other->is_stopped) == BUSY) return 1;
  }
  return 0;
}

int has_untimed_work(void) {
  long now_ns = read_clock(CLOCK_MONOTONIC);
  for (struct task *task = 0; (task = next_in_world(task));) {
    int has_paused_timer = task->timer.is_interrupted && !task->timer.is_set;
    if (is_ignored(task) || has_paused_timer) return 1;
    /* On a busy machine, a thread may wait for a processor long after its nap. */
    if (task->nap_ends_ns && !task->is_monitor && (is_napping(task, now_ns) || count_runs(task->id, task->is_stopped) == BUSY)) return 1;
  }
  return 0;
}

void ignore_busy_threads(void) {
  for (struct task *task = 0; (task = next_in_world(task));)
    if (!is_ignored(task) && count_runs(task->id, task->is_stopped) == BUSY) task->is_restless = 1;
}
