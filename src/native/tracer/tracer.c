/*
 * Runs a program in a chosen world: tracer SETTING... PROGRAM [ARGUMENT...], with the numbers of `struct world`.
 *
 * The tracer rewrites the results of system calls through ptrace(2). Unlike a preloaded library, that also reaches
 * static programs, such as those of Go. A seccomp filter lets all other calls pass at full speed. Needs Linux 5.3.
 */
#include <elf.h>
#include <errno.h>
#include <linux/filter.h>
#include <linux/futex.h>
#include <linux/personality.h>
#include <linux/prctl.h>
#include <linux/ptrace.h>
#include <linux/seccomp.h>
#include <signal.h>
#include <sys/wait.h>

#include "system/system.h"
#include "tracer/calls.h"

#define CANNOT_TRACE 125
#define CANNOT_EXECUTE 127
#define SYSCALL_STOP (SIGTRAP | 0x80)
/* Without close_range(2), descriptors are closed one by one up to this number. */
#define DESCRIPTORS_MAX 4096

#define ON_CALL(name, action) BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_##name, 0, 1), BPF_STMT(BPF_RET | BPF_K, action)
#define TRACE(name) ON_CALL(name, SECCOMP_RET_TRACE)
#define REFUSE(name) ON_CALL(name, SECCOMP_RET_ERRNO | EPERM)
#define LOAD(field) BPF_STMT(BPF_LD | BPF_W | BPF_ABS, __builtin_offsetof(struct seccomp_data, field))
/* Traces a call only if an argument passes a test, and allows it otherwise. */
#define TRACE_IF(name, index, test, value)                                                          \
  BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_##name, 0, 4), LOAD(args[index]),                         \
      BPF_JUMP(BPF_JMP | test | BPF_K, value, 0, 1), BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_TRACE), \
      BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ALLOW)

static struct sock_filter filter[] = {
    LOAD(nr),
    /* The sandbox allows these calls for the tracer's sake, and the contract must not inherit that. */
    REFUSE(ptrace), REFUSE(process_vm_readv), REFUSE(process_vm_writev),
#ifdef __x86_64__
    TRACE(time), TRACE(stat), TRACE(lstat),
#endif
    TRACE(gettimeofday), TRACE(getrandom), TRACE(read), TRACE(uname), TRACE(getdents64), TRACE(sched_getaffinity),
    TRACE(fstat), TRACE(newfstatat), TRACE(statx), TRACE(nanosleep),
    TRACE_IF(futex, 1, BPF_JSET, FUTEX_CLOCK_REALTIME),
    TRACE_IF(clock_nanosleep, 1, BPF_JSET, TIMER_ABSTIME),
    /* Runtimes read the monotonic clock all the time, and it stays as it is. */
    BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_clock_gettime, 0, 3), LOAD(args[0]),
    BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, CLOCK_MONOTONIC, 1, 0), BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_TRACE),
    BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ALLOW)};

static long parse(const char *text) {
  long value = 0;
  while (*text) value = 10 * value + *text++ - '0';
  return value;
}

static void become_program(char **command, char **environment) {
  struct sock_fprog program = {sizeof filter / sizeof *filter, filter};
  if (!world.moves_addresses) SYS(personality, ADDR_NO_RANDOMIZE);
  if (SYS(ptrace, PTRACE_TRACEME) < 0) end(CANNOT_TRACE);
  SYS(kill, SYS(getpid), SIGSTOP);
  SYS(prctl, PR_SET_NO_NEW_PRIVS, 1);
  if (SYS(prctl, PR_SET_SECCOMP, SECCOMP_MODE_FILTER, &program) < 0) end(CANNOT_TRACE);
  SYS(execve, command[0], command, environment);
  end(CANNOT_EXECUTE);
}

/* Replaces a new program's random bytes, and hides the vDSO, through which it would read the clock unseen. */
static void after_exec(struct task *task, long stack) {
  long word = 0, entry[2];
  stack += sizeof word;
  /* The auxiliary vector follows the arguments and the environment, which each end with a null pointer. */
  for (int lists = 2; lists > 0 && peek(task, stack, &word, sizeof word); stack += sizeof word) lists -= word == 0;
  for (; peek(task, stack, entry, sizeof entry) && entry[0] != AT_NULL; stack += sizeof entry) {
    if (entry[0] == AT_RANDOM) write_random(task, entry[1], 16);
    if (entry[0] == AT_SYSINFO_EHDR) poke(task, stack, &(long){AT_IGNORE}, sizeof word);
  }
}

static void resume(struct task *task, int status) {
  static struct ptrace_syscall_info info;
  int event = status >> 16, signal = WSTOPSIG(status), request = PTRACE_CONT;
  long size = SYS(ptrace, PTRACE_GET_SYSCALL_INFO, task->id, sizeof info, &info);
  if (size == -EIO) end(CANNOT_TRACE);
  if (size < 0) return;
  if (event == PTRACE_EVENT_EXEC) after_exec(task, info.stack_pointer);
  if (event == PTRACE_EVENT_SECCOMP) {
    task->call = info.seccomp.nr;
    for (int index = 0; index < 5; index++) task->args[index] = info.seccomp.args[index];
    if (before_call(task)) request = PTRACE_SYSCALL;
  }
  if (signal == SYSCALL_STOP) after_call(task, info.exit.rval);
  /* Every new task begins with a SIGSTOP that is meant for its tracer. */
  SYS(ptrace, request, task->id, 0, event || signal == SYSCALL_STOP || signal == SIGSTOP ? 0 : signal);
}

_Noreturn void run(long *stack) {
  char **words = (char **)(stack + 2);
  int status = 0;
  for (unsigned index = 0; index < sizeof world / sizeof(long); index++) ((long *)&world)[index] = parse(*words++);
  started_ns = real_ns();
  for (long count = 0; count < world.spare_pids; count++) {
    if (SYS(clone, SIGCHLD) == 0) end(0);
    SYS(wait4, -1);
  }
  first_id = SYS(clone, SIGCHLD);
  if (first_id == 0) become_program(words, (char **)(stack + stack[0] + 2));
  SYS(prctl, PR_SET_DUMPABLE, 0);
  /* The party line ends only when every copy of its descriptor is closed. */
  if (SYS(close_range, 3, ~0U) < 0)
    for (int fd = 3; fd < DESCRIPTORS_MAX; fd++) SYS(close, fd);
  SYS(wait4, first_id, &status);
  long options = PTRACE_O_TRACESYSGOOD | PTRACE_O_TRACESECCOMP | PTRACE_O_TRACEEXEC | PTRACE_O_TRACECLONE |
                 PTRACE_O_TRACEFORK | PTRACE_O_TRACEVFORK | PTRACE_O_EXITKILL;
  if (SYS(ptrace, PTRACE_SETOPTIONS, first_id, 0, options) < 0) end(CANNOT_TRACE);
  for (long id = first_id; id > 0; id = SYS(wait4, -1, &status, __WALL)) {
    if (WIFSTOPPED(status)) resume(task_of(id), status);
    else if (id == first_id) end(WIFEXITED(status) ? WEXITSTATUS(status) : 128 + WTERMSIG(status));
  }
  end(CANNOT_TRACE);
}
