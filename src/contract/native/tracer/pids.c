/*
 * Process ids. Real ones depend on what a node has run before, so the agreed world numbers its processes in the order of their
 * birth. Real ids stay valid there, and threads keep theirs.
 *
 * A pid file outlives its server, because it is part of the state. If the next server had the same id, it would find itself
 * under that id, and refuse to start. From the second revision on, the ids of each start are therefore shifted by its time.
 */
#include <errno.h>
#include <linux/ptrace.h>
#include <signal.h>

#include "system/system.h"
#include "tracer/world.h"

#define PROCESSES 4096
/* Numbers begin anew here, so that an agreed id always has seven digits. */
#define NUMBERS (1000 * PROCESSES)
/* Two primes. Starts that are a few milliseconds apart get ids that are far apart. */
#define SHIFTS 899981
#define SHIFT_PER_MS 7919
#define PROC_PATH_BYTES (sizeof "/proc/5000000" - 1)

/* An entry outlasts its process, whose parent has yet to wait for it. Number 0 is the program's parent. */
static struct {
  int number, id;
} processes[PROCESSES];
static long last_number, highest_slot;
static long shift;

/* The parent is the same process in each start, so it keeps its id. */
static long id_of(long number) {
  return PID_BASE + (number ? shift + number : 0);
}

void enter_pids(struct task *task) {
  for (; highest_slot > 0; highest_slot--) processes[highest_slot].id = 0;
  processes[0].id = first_id;
  last_number = 0;
  if (revision >= SHIFTED_PIDS) shift = moment.time_ns / MILLISECOND_NS % SHIFTS * SHIFT_PER_MS % SHIFTS;
  task->number = add_process(task->process);
}

long add_process(long id) {
  long slot = 0;
  for (int tries = 0; tries < PROCESSES; tries++) {
    last_number = (last_number + 1) % NUMBERS;
    slot = last_number % PROCESSES;
    if (slot > 0 && (processes[slot].id == 0 || SYS(kill, processes[slot].id, 0) == -ESRCH)) break;
  }
  for (long other = 1; other <= highest_slot; other++)
    if (processes[other].id == id) processes[other].id = 0;
  if (slot > highest_slot) highest_slot = slot;
  processes[slot].number = last_number;
  processes[slot].id = id;
  return last_number;
}

long own_id(struct task *task) {
  return id_of(task->number);
}

long to_agreed(long id) {
  for (long slot = 0; id > 0 && slot <= highest_slot; slot++)
    if (processes[slot].id == id) return id_of(processes[slot].number);
  return id;
}

long to_real(long id) {
  if (id < 0) return -to_real(-id);
  long number = id == PID_BASE ? 0 : id - PID_BASE - shift, slot = number % PROCESSES;
  return number >= 0 && id_of(processes[slot].number) == id && processes[slot].id ? processes[slot].id : id;
}

enum verdict convert_ids(struct task *task, int which) {
  for (int index = 0; index < ARGUMENTS; index++) {
    long given = (int)task->args[index];
    if (which >> index & 1 && to_real(given) != given) change_argument(task, index, to_real(given));
  }
  return task->converted ? FOLLOW : PASS;
}

enum verdict convert_proc_path(struct task *task, long address) {
  char path[PROC_PATH_BYTES + 2];
  long id = 0, at = sizeof "/proc/" - 1;
  peek_text(task, address, path, sizeof path);
  if (!starts_with(path, "/proc/")) return PASS;
  for (; path[at] >= '0' && path[at] <= '9'; at++) id = 10 * id + path[at] - '0';
  if (at != PROC_PATH_BYTES || to_real(id) == id) return PASS;
  /* Further slashes fill the room of the shorter id. */
  for (id = to_real(id); path[--at] != '/'; id /= 10) path[at] = id > 0 ? '0' + id % 10 : '/';
  return replace(task, address, path, PROC_PATH_BYTES) ? FOLLOW : PASS;
}

/* The C library ignores its own signals between threads unless they come from getpid(). */
void rewrite_sender(struct task *task, int signal) {
  static siginfo_t info;
  if (SYS(ptrace, PTRACE_GETSIGINFO, task->id, 0, &info) < 0) return;
  if (signal != SIGCHLD && info.si_code != SI_USER && info.si_code != SI_TKILL) return;
  info.si_pid = to_agreed(info.si_pid);
  SYS(ptrace, PTRACE_SETSIGINFO, task->id, 0, &info);
}

void rewrite_waited(struct task *task, long address) {
  int id;
  address += __builtin_offsetof(siginfo_t, si_pid);
  if (peek(task, address, &id, sizeof id)) poke(task, address, &(int){to_agreed(id)}, sizeof id);
}
