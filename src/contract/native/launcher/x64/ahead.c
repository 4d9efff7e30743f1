#include "ahead.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/limits.h>
#include <poll.h>
#include <sched.h>
#include <sys/ioctl.h>
#include <sys/mman.h>
#include <sys/wait.h>

#include "launcher/descriptors.h"
#include "launcher/execution.h"
#include "launcher/namespaces.h"
#include "launcher/setup.h"
#include "launcher/tracing.h"
#include "launcher/x64/seen-files.h"
#include "system/system.h"

#define SYSCALL_BYTES 2
/* A function may use this much memory below the stack pointer. */
#define RED_ZONE_BYTES 128
/* Newer C libraries ask this in isatty(3). */
#define TCGETS2_REQUEST 0x802c542a

/* The interpreter has marked the descriptors below this number close-on-exec, as Node.js does with all. */
static unsigned cloexec_count;

_Noreturn void discard(void) {
  /* An interpreter that was killed from outside ends the launcher, like any irregularity. */
  end(SYS(ptrace, PTRACE_GETEVENTMSG, CONTRACT, 0, &(long){0}) < 0);
}

/* Waits for the next stop of the interpreter's main thread, and returns its event. */
static int await_stop(void) {
  int status;
  while (check(SYS(wait4, -1, &status, __WALL)) != CONTRACT) {}
  if (!WIFSTOPPED(status) || (EVENT_OF(status) == 0 && WSTOPSIG(status) != SYSCALL_STOP)) end(1);
  char program[SEEN_PATH_MAX];
  if (EVENT_OF(status) == PTRACE_EVENT_EXEC && !(leads_to_system("/proc/2/exe", program) && remember(program))) discard();
  return EVENT_OF(status);
}

/* Runs the main thread to the next entry or exit of a system call. */
static void step(void) {
  do check(SYS(ptrace, PTRACE_SYSCALL, CONTRACT));
  while (await_stop() != 0);
}

static long read_result(void) {
  registers regs;
  check(SYS(ptrace, PTRACE_GETREGS, CONTRACT, 0, &regs));
  return regs.rax;
}

/* A script's first line may have changed since the node read it. */
static int runs_expected_command(void) {
  char text[PATH_MAX];
  long size = 0;
  for (char **word = ahead_command; *word; word++) size = next_string(*word) - *ahead_command;
  return read_file("/proc/2/cmdline", text, sizeof text) == size && size < PATH_MAX && is_equal(text, *ahead_command, size);
}

static int is_own(unsigned fd) {
  return fd >= order.fd_count;
}

/* The placeholders of the standard descriptors are files of the same kind and with the same flags as the real ones. */
static int may_describe(unsigned fd) {
  return fd < STANDARD_FDS || is_own(fd);
}

static int may_mark_cloexec(unsigned fd) {
  if (fd == cloexec_count && !is_own(fd)) cloexec_count++;
  return fd < cloexec_count || is_own(fd);
}

static enum sight judge_path(int dir, unsigned long address) {
  /* Tracing costs time, so it ends early if the ledger is there. */
  if (SYS(poll, &((struct pollfd){ORDERS, POLLIN, 0}), 1, 0) != 0) return FORBIDDEN;
  char path[SEEN_PATH_MAX + 1];
  long size = read_memory(CONTRACT, address, path, SEEN_PATH_MAX);
  if (size <= 0) return FORBIDDEN;
  path[size] = 0;
  if (dir == AT_FDCWD) return *path ? look_at(path) : FORBIDDEN;
  return *path == 0 && may_describe(dir) ? PRESENT : FORBIDDEN;
}

/* Judges the calls without a path. */
static int is_harmless(const registers *regs) {
  unsigned fd = regs->rdi, request = regs->rsi;
  switch (regs->orig_rax) {
    case SYS_brk: case SYS_munmap: case SYS_mprotect: case SYS_mremap: case SYS_madvise: case SYS_membarrier:
    case SYS_pkey_alloc: case SYS_pkey_mprotect: case SYS_arch_prctl: case SYS_prctl: case SYS_prlimit64:
    case SYS_futex: case SYS_set_tid_address: case SYS_set_robust_list: case SYS_rseq: case SYS_sched_yield:
    case SYS_rt_sigaction: case SYS_rt_sigprocmask: case SYS_sigaltstack:
    case SYS_getpid: case SYS_gettid: case SYS_getppid: case SYS_getuid: case SYS_geteuid: case SYS_getgid: case SYS_getegid:
    case SYS_capget: case SYS_getcwd: case SYS_uname: case SYS_sysinfo: case SYS_getrandom:
    case SYS_sched_getaffinity: case SYS_sched_getparam: case SYS_sched_getscheduler:
    case SYS_clock_gettime: case SYS_clock_getres: case SYS_gettimeofday:
    case SYS_epoll_create1: case SYS_pipe2: case SYS_eventfd2:
    /* The sandbox refuses these two. */
    case SYS_clone3: case SYS_io_uring_setup:
      return 1;
    case SYS_clone:
      return (regs->rdi & CLONE_THREAD) != 0;
    case SYS_mmap:
      return regs->r10 & MAP_ANONYMOUS || is_own(regs->r8);
    case SYS_read: case SYS_pread64: case SYS_write: case SYS_getdents64: case SYS_close:
      return is_own(fd);
    case SYS_fstat:
      return may_describe(fd);
    case SYS_lseek:
      return is_own(fd) || (may_describe(fd) && regs->rsi == 0 && regs->rdx == SEEK_CUR);
    case SYS_ioctl:
      if (request == FIOCLEX) return may_mark_cloexec(fd);
      return (request == TCGETS || request == TCGETS2_REQUEST) && may_describe(fd);
    case SYS_fcntl:
      if (request == F_SETFD) return regs->rdx == FD_CLOEXEC && may_mark_cloexec(fd);
      return request == F_GETFD || (request == F_GETFL && may_describe(fd));
  }
  return 0;
}

static enum sight judge(const registers *regs) {
  const int writing = O_ACCMODE | O_CREAT | O_TRUNC;
  switch (regs->orig_rax) {
    case SYS_execve:
      return cloexec_count > 0 ? FORBIDDEN : judge_path(AT_FDCWD, regs->rdi);
    case SYS_open:
      return regs->rsi & writing ? FORBIDDEN : judge_path(AT_FDCWD, regs->rdi);
    case SYS_openat:
      return regs->rdx & writing ? FORBIDDEN : judge_path(regs->rdi, regs->rsi);
    case SYS_stat: case SYS_lstat: case SYS_access: case SYS_readlink:
      return judge_path(AT_FDCWD, regs->rdi);
    case SYS_newfstatat: case SYS_statx: case SYS_readlinkat:
      return judge_path(regs->rdi, regs->rsi);
  }
  return is_harmless(regs) ? PRESENT : FORBIDDEN;
}

int prepare_ahead(void) {
  /* An empty range tests for close_range(2), which came with Linux 5.9. */
  if (SYS(close_range, ~0U, ~0U) < 0 || SYS(chdir, contract_dir) < 0) return 0;
  script_version = version_of(ahead_script);
  return script_version.error == 0 && remember(arguments[1]);
}

void run_until_held(registers *regs) {
  if (await_stop() != PTRACE_EVENT_EXEC || !runs_expected_command()) discard();
  step();
  for (;;) {
    step();
    check(SYS(ptrace, PTRACE_GETREGS, CONTRACT, 0, regs));
    enum sight sight = judge(regs);
    if (sight == FORBIDDEN) return;
    step();
    /* A rollback may have changed the path since our look. */
    if (sight == MISSING && read_result() != -ENOENT) discard();
    long opened = regs->orig_rax == SYS_open || regs->orig_rax == SYS_openat ? read_result() : -1;
    if (opened >= 0 && has_opened_contracts_file(opened)) discard();
  }
}

/* Makes the interpreter perform another call, and brings it back to the entry of the call at which it is held. */
static long inject(const registers *held, long number, long first, long second, long third) {
  registers regs = *held;
  regs.orig_rax = number;
  regs.rdi = first;
  regs.rsi = second;
  regs.rdx = third;
  check(SYS(ptrace, PTRACE_SETREGS, CONTRACT, 0, &regs));
  step();
  long result = check(read_result());
  regs = *held;
  regs.rip -= SYSCALL_BYTES;
  regs.rax = held->orig_rax;
  check(SYS(ptrace, PTRACE_SETREGS, CONTRACT, 0, &regs));
  step();
  return result;
}

/* Gives the interpreter our descriptors `fds`, under the numbers from `first` on. It receives them through its `socket`. */
static void pass_descriptors(const registers *held, long socket, const int *fds, int count, unsigned first) {
  if (count == 0) return;
  static struct parcel parcel;
  address_parcel(&parcel, &parcel, count);
  parcel.rights.length = parcel.header.msg_controllen;
  parcel.rights.level = SOL_SOCKET;
  parcel.rights.type = SCM_RIGHTS;
  for (int index = 0; index < count; index++) parcel.rights.fds[index] = fds[index];
  check(SYS(sendmsg, handover[0], &parcel.header));
  for (int index = 0; index < count; index++) SYS(close, fds[index]);

  unsigned long place = (held->rsp - RED_ZONE_BYTES - sizeof parcel) & -16UL;
  address_parcel(&parcel, (struct parcel *)place, count);
  if (write_memory(CONTRACT, place, &parcel, sizeof parcel) != sizeof parcel) check(-EFAULT);
  inject(held, SYS_recvmsg, socket, place, first < cloexec_count ? MSG_CMSG_CLOEXEC : 0);
  if (read_memory(CONTRACT, place, &parcel, sizeof parcel) != sizeof parcel) check(-EFAULT);
  if (parcel.header.msg_flags & MSG_CTRUNC) check(-EMFILE);
  /* Another thread may have taken one of the free numbers. */
  for (int index = 0; index < count; index++) {
    if (parcel.rights.fds[index] != (int)first + index) check(-EBADF);
  }
}

void replace_placeholders(const registers *held) {
  long socket = inject(held, SYS_dup, STANDARD_FDS, 0, 0);
  inject(held, SYS_close_range, 0, order.fd_count - 1, 0);
  for (unsigned next = 0; next < order.fd_count;) {
    struct parcel parcel;
    int count = receive_parcel(ORDERS, REPORTS, &parcel, next), marked = 0;
    while (marked < count && next + marked < cloexec_count) marked++;
    pass_descriptors(held, socket, parcel.rights.fds, marked, next);
    pass_descriptors(held, socket, parcel.rights.fds + marked, count - marked, next + marked);
    next += count;
  }
  inject(held, SYS_close, socket, 0, 0);
}
