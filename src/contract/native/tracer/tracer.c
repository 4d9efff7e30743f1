/*
 * Gives a program a chosen world. It rewrites system calls through ptrace(2), which unlike a preloaded library also reaches
 * static programs, such as those of Go. Needs Linux 5.3.
 *
 *   tracer NUMBER... PROGRAM [ARGUMENT...]   runs a contract, with the numbers of `struct settings`
 *   tracer enter PROGRAM [ARGUMENT...]       within such a contract, runs a program in the agreed world
 *   tracer filter                            prints the newest revision's seccomp filter, for a test to compare with the protocol
 *
 * Only the first form may trace. It refuses that to the contract before any of the contract's code runs.
 */
#include <elf.h>
#include <errno.h>
#include <fcntl.h>
#include <linux/personality.h>
#include <linux/prctl.h>
#include <linux/ptrace.h>
#include <signal.h>
#include <sys/wait.h>

#include "system/system.h"
#include "tracer/calls.h"
#include "tracer/filters.h"
#include "tracer/time.h"

#define CANNOT_TRACE 125
#define CANNOT_EXECUTE 127
#define SYSCALL_STOP (SIGTRAP | 0x80)
#define ALL_OPTIONS                                                                                                  \
  (PTRACE_O_TRACESYSGOOD | PTRACE_O_TRACESECCOMP | PTRACE_O_TRACEEXEC | PTRACE_O_TRACECLONE | PTRACE_O_TRACEFORK | \
   PTRACE_O_TRACEVFORK | PTRACE_O_EXITKILL)
/* Without close_range(2), descriptors are closed one by one up to this number. */
#define DESCRIPTORS_MAX 4096

_Noreturn static void execute(char **command, char **environment) {
  SYS(execve, command[0], command, environment);
  end(CANNOT_EXECUTE);
}

/* @param go gives a byte once this process is traced */
_Noreturn static void become_contract(int go[2], char **command, char **environment) {
  char byte;
  SYS(close, go[1]);
  if (SYS(read, go[0], &byte, 1) != 1 || !confine_contract()) end(CANNOT_TRACE);
  if (!settings.newest_revision) SYS(close, settings.own_fd);
  if (settings.is_simulated && !settings.moves_addresses) SYS(personality, ADDR_NO_RANDOMIZE);
  if (settings.is_simulated && !filter_for_simulation()) end(CANNOT_TRACE);
  execute(command, environment);
}

/* Replaces a new program's random bytes, and hides the vDSO, through which it would get time and random bytes unseen. */
static void after_exec(struct task *task, long stack) {
  long word = 0, entry[2];
  stack += sizeof word;
  /* The auxiliary vector follows the arguments and the environment, which each end with a null pointer. */
  for (int lists = 2; lists > 0 && peek(task, stack, &word, sizeof word); stack += sizeof word) lists -= word == 0;
  for (; peek(task, stack, entry, sizeof entry) && entry[0] != AT_NULL; stack += sizeof entry) {
    if (entry[0] == AT_RANDOM) write_random(task, entry[1], 16, FROM_EXEC);
    if (entry[0] == AT_SYSINFO_EHDR) poke(task, stack, &(long){AT_IGNORE}, sizeof word);
  }
}

static long event_message(struct task *task) {
  long message = 0;
  SYS(ptrace, PTRACE_GETEVENTMSG, task->id, 0, &message);
  return message;
}

/* Gives a new thread or process its parent's world. Returns FOLLOW if the parent must get an agreed id for it. */
static enum verdict adopt(struct task *parent) {
  long id = event_message(parent);
  struct task *child = id > 0 ? task_of(id) : 0;
  if (!child) return PASS;
  int is_thread = SYS(tgkill, parent->process, id, 0) == 0;
  child->is_known = 1;
  child->process = is_thread ? parent->process : id;
  child->number = is_thread || !parent->number ? parent->number : add_process(id);
  if (child->is_held) SYS(ptrace, PTRACE_CONT, id);
  child->is_held = 0;
  parent->call = SYS_clone;
  return is_thread || !parent->number ? PASS : FOLLOW;
}

static enum verdict serve_call(struct task *task, int event) {
  static struct ptrace_syscall_info info;
  long size = SYS(ptrace, PTRACE_GET_SYSCALL_INFO, task->id, sizeof info, &info);
  if (size == -EIO) end(CANNOT_TRACE);
  if (size < 0) return PASS;
  if (event == PTRACE_EVENT_EXEC) {
    /* A thread that executes a program takes the id of its process. */
    long former = event_message(task);
    if (former != task->id) forget_task(former);
    task->replaced_size = task->converted = task->is_redirected = task->poll_held_until_ns = task->has_stand_in = 0;
    task->timer = (struct timer){0};
    if (task->number) SYS(ptrace, PTRACE_SETOPTIONS, task->id, 0, ALL_OPTIONS);
    if (task->number || settings.is_simulated) after_exec(task, info.stack_pointer);
    return PASS;
  }
  if (event != PTRACE_EVENT_SECCOMP) return after_call(task, info.exit.rval), PASS;
  if (task->call != (long)info.seccomp.nr) task->timer.is_interrupted = 0;
  task->call = info.seccomp.nr;
  task->stack = info.stack_pointer;
  for (int index = 0; index < ARGUMENTS; index++) task->args[index] = info.seccomp.args[index];
  return before_call(task);
}

static void resume(struct task *task, int status) {
  int event = status >> 16, signal = WSTOPSIG(status);
  enum verdict verdict = PASS;
  task->is_stopped = event == PTRACE_EVENT_STOP && signal != SIGTRAP;
  if (task->is_stopped) {
    /* The thread stays stopped until SIGCONT, as it would without a tracer. */
    note_pause();
    SYS(ptrace, PTRACE_LISTEN, task->id);
    return;
  }
  task->is_held = !task->is_known;
  if (task->is_held) return;
  if (event == PTRACE_EVENT_FORK || event == PTRACE_EVENT_VFORK || event == PTRACE_EVENT_CLONE) verdict = adopt(task);
  else if (event == PTRACE_EVENT_EXEC || event == PTRACE_EVENT_SECCOMP || signal == SYSCALL_STOP) verdict = serve_call(task, event);
  else if (!event && task->number) rewrite_sender(task, signal);
  if (verdict == HOLD) return;
  SYS(ptrace, verdict == FOLLOW ? PTRACE_SYSCALL : PTRACE_CONT, task->id, 0, event || signal == SYSCALL_STOP ? 0 : signal);
}

static void start_contract(char **command, char **environment) {
  int go[2];
  for (long count = 0; count < settings.spare_pids; count++) {
    if (SYS(clone, SIGCHLD) == 0) end(0);
    SYS(wait4, -1);
  }
  if (SYS(pipe2, go, O_CLOEXEC) < 0) end(CANNOT_TRACE);
  first_id = SYS(clone, SIGCHLD);
  if (first_id == 0) become_contract(go, command, environment);
  /* An adapter's own threads need no tracer, and each would stop twice for every pause. */
  long options = settings.is_simulated ? ALL_OPTIONS : ALL_OPTIONS & ~PTRACE_O_TRACECLONE;
  /* The contract must not reach the memory of a process that may trace, and that holds the seed. */
  if (SYS(prctl, PR_SET_DUMPABLE, 0) < 0 || SYS(ptrace, PTRACE_SEIZE, first_id, 0, options) < 0) end(CANNOT_TRACE);
  task_of(first_id)->is_known = 1;
  SYS(write, go[1], "", 1);
  /* The party line ends only when every copy of its descriptor is closed. */
  if (SYS(close_range, 3, ~0U) < 0)
    for (int fd = 3; fd < DESCRIPTORS_MAX; fd++) SYS(close, fd);
}

/* Waits until a thread stops or ends, and returns its id. Meanwhile it runs the timers of the logical clock. */
static long await_thread(int *status) {
  for (;;) {
    long idle_ns = run_timers(), id = SYS(wait4, -1, status, idle_ns == NEVER ? __WALL : __WALL | WNOHANG);
    if (id != 0) return id;
    struct timespec limit = {idle_ns / SECOND_NS, idle_ns % SECOND_NS};
    SYS(rt_sigtimedwait, &(long){1L << (SIGCHLD - 1)}, 0, &limit, sizeof(long));
  }
}

_Noreturn void run(long *stack) {
  char **words = (char **)(stack + 2), **environment = (char **)(stack + stack[0] + 2);
  enum { NUMBERS = sizeof settings / sizeof(long) };
  if (stack[0] > 2 && is_equal(*words, "enter", sizeof "enter")) {
    revision = SYS(pwrite64, -1, 0, 0, ORDER_OFFSET(ENTER_WORLD));
    if (revision < 0 || !filter_for_agreed_world()) end(CANNOT_TRACE);
    /* OpenSSL mixes addresses into its generator. */
    SYS(personality, ADDR_NO_RANDOMIZE);
    execute(words + 1, environment);
  }
  if (stack[0] == 2 && is_equal(*words, "filter", sizeof "filter")) end(!print_filter());
  if (stack[0] < NUMBERS + 2) end(CANNOT_EXECUTE);
  for (int index = 0; index < NUMBERS; index++) ((long *)&settings)[index] = parse_number(*words++);
  started_ns = read_clock(CLOCK_REALTIME);
  SYS(prctl, PR_SET_NAME, "hp-tracer");
  start_contract(words, environment);
  /* A signal to the contract's process group, or to all its processes, is not meant for the tracer. */
  SYS(rt_sigprocmask, SIG_BLOCK, &(long){~(1L << (SIGXCPU - 1))}, 0, sizeof(long));
  int status;
  for (long id; (id = await_thread(&status)) > 0;) {
    struct task *task = WIFSTOPPED(status) ? task_of(id) : 0;
    if (task) resume(task, status);
    else if (WIFSTOPPED(status)) SYS(kill, id, SIGKILL);
    else if (id == first_id) end(WIFEXITED(status) ? WEXITSTATUS(status) : 128 + WTERMSIG(status));
    else forget_task(id), note_thread_end();
  }
  end(CANNOT_TRACE);
}
