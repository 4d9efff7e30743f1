#include "write-log.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/kcmp.h>
#include <sched.h>
#include <sys/ioctl.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/uio.h>
#include <sys/wait.h>

#include "launcher/protocol.h"
#include "launcher/tracing.h"
#include "launcher/x64/tracee.h"
#include "system/system.h"

#define WRITE_BYTES_MAX (16 << 20)
#define FILE_END __LONG_MAX__
/* With this result the kernel repeats an interrupted call, unless a signal handler runs. */
#define ERESTARTNOHAND 514
/* These stand for a descriptor of no logged file, and for a descriptor that cannot be inspected. */
enum { OTHER_FILE = -1, UNKNOWN_FILE = -2 };

/* A call that we have performed gets this number plus its result. The sandbox refuses it, and its exit gets the result. */
#define PERFORMED 0x70000000UL
/* PTRACE_GETEVENTMSG tells these stops apart. */
enum { CALL_ENTRY = 1, CALL_EXIT };

static struct logged_files logged;
static long range_count, stop_count;
/* Once this is set, each task is let go at its next stop. */
static int is_log_incomplete;
/* The current stop's call was performed, so its task must stop once more. */
static int owes_result;
/* These count the calls under way that rely on an inspected descriptor, and those that may replace a descriptor. */
static long inspected_calls, replacing_calls;

void open_write_log(void) {
  if (SYS(pread64, WRITE_LOG, &logged, sizeof logged) != sizeof logged) end(1);
}

static void log_range(long file, long start, long end) {
  struct range range = {file, start, end};
  if (++range_count >= RANGES_MAX || SYS(write, WRITE_LOG, &range, sizeof range) != sizeof range) is_log_incomplete = 1;
}

void close_write_log(void) {
  struct range last = {LAST_RANGE, !is_log_incomplete, stop_count};
  SYS(write, WRITE_LOG, &last, sizeof last);
}

static int find_logged(const struct stat *facts) {
  for (unsigned file = 0; file < logged.count; file++) {
    if (logged.files[file].device == facts->st_dev && logged.files[file].inode == facts->st_ino) return file;
  }
  return OTHER_FILE;
}

/* Returns the logged file that a task can write through `fd`. */
static int inspect(long task, unsigned fd) {
  char path[PROC_PATH_MAX];
  struct stat facts;
  if (SYS(stat, descriptor_path(path, task, fd), &facts) < 0) return UNKNOWN_FILE;
  int file = find_logged(&facts);
  if (file == OTHER_FILE) return file;
  /* The mode of the link shows how the file was opened. */
  if (SYS(lstat, path, &facts) < 0) return UNKNOWN_FILE;
  return facts.st_mode & S_IWUSR ? file : OTHER_FILE;
}

static long copy_descriptor(long task, unsigned fd) {
  if (task != CONTRACT && SYS(kcmp, task, CONTRACT, KCMP_FILES) != 0) return -1;
  long owner = SYS(pidfd_open, CONTRACT);
  long copy = SYS(pidfd_getfd, owner, fd);
  SYS(close, owner);
  return copy;
}

/* Fetches the bytes of a write call. Returns their count, or -1. */
static long fetch_bytes(long task, const registers *regs, char *bytes) {
  struct iovec parts[UIO_MAXIOV];
  unsigned long count = 1, size = 0;
  parts[0] = (struct iovec){(void *)regs->rsi, regs->rdx};
  if (regs->orig_rax != SYS_write && regs->orig_rax != SYS_pwrite64) {
    count = regs->rdx;
    if (count > UIO_MAXIOV || read_memory(task, regs->rsi, parts, count * sizeof *parts) != (long)(count * sizeof *parts)) return -1;
  }
  for (unsigned index = 0; index < count; index++) {
    if (parts[index].iov_len > WRITE_BYTES_MAX - size) return -1;
    size += parts[index].iov_len;
  }
  struct iovec ours = {bytes, size};
  return SYS(process_vm_readv, task, &ours, 1, parts, count) == (long)size ? (long)size : -1;
}

static char *write_buffer(void) {
  static long buffer;
  if (buffer <= 0) buffer = call(SYS_mmap, 0, WRITE_BYTES_MAX, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
  return (char *)buffer;
}

/* Performs a write or truncation through our `copy` of the descriptor. A negative result leaves the call to the task. */
static long perform(long task, const registers *regs, int file, long copy) {
  struct stat facts;
  struct rlimit size_limit;
  if (SYS(fstat, copy, &facts) < 0 || find_logged(&facts) != file) return -1;
  if (SYS(prlimit64, task, RLIMIT_FSIZE, 0, &size_limit) < 0) return -1;
  if (regs->orig_rax == SYS_ftruncate) {
    if (regs->rsi > size_limit.rlim_cur || SYS(ftruncate, copy, regs->rsi) < 0) return -1;
    log_range(file, regs->rsi, FILE_END);
    return 0;
  }
  long flags = SYS(fcntl, copy, F_GETFL);
  int moves_position = regs->orig_rax == SYS_write || regs->orig_rax == SYS_writev;
  long start = moves_position ? SYS(lseek, copy, 0, SEEK_CUR) : (long)regs->r10;
  if (start < 0 || flags & O_DIRECT || (regs->orig_rax == SYS_pwritev2 && (int)regs->r9 != 0)) return -1;
  long size = fetch_bytes(task, regs, write_buffer());
  if (size <= 0) return size;
  if (start > FILE_END - size) return -1;
  if (flags & O_APPEND) start = facts.st_size;
  if ((unsigned long)start + size > size_limit.rlim_cur) return -1;
  long written = SYS(pwrite64, copy, write_buffer(), size, start);
  if (written <= 0) return -1;
  log_range(file, start, start + size);
  if (moves_position) SYS(lseek, copy, start + written, SEEK_SET);
  return written;
}

static void take_over_write(long task, registers *regs) {
  int file = inspect(task, regs->rdi);
  if (file < 0) return;
  long copy = copy_descriptor(task, regs->rdi);
  long result = perform(task, regs, file, copy);
  SYS(close, copy);
  if (result < 0) return log_range(file, 0, FILE_END);
  regs->orig_rax = PERFORMED + result;
  owes_result = 1;
  SYS(ptrace, PTRACE_SETREGS, task, 0, regs);
}

/* Another thread could swap a logged file in between our look at a descriptor and its use, so such calls must not overlap. */
static void count_call(long *calls, int is_entry) {
  *calls += is_entry ? 1 : -1;
  if (inspected_calls > 0 && replacing_calls > 0) is_log_incomplete = 1;
}

/* Handles a call that may change the file behind `fd` without any notification. */
static void on_quiet_call(long task, unsigned fd, int is_entry) {
  int file = is_entry ? inspect(task, fd) : OTHER_FILE;
  if (file == UNKNOWN_FILE) is_log_incomplete = 1;
  if (file >= 0) log_range(file, 0, FILE_END);
  count_call(&inspected_calls, is_entry);
}

static int ends_log(const registers *regs) {
  switch (regs->orig_rax) {
    /* The end of a child would interrupt a traced parent's calls, even if the parent ignores SIGCHLD. */
    case SYS_fork: case SYS_vfork:
      return 1;
    case SYS_clone:
      return (regs->rdi & (CLONE_THREAD | CLONE_UNTRACED)) != CLONE_THREAD;
    /* These name their files in memory. Requests of type 'T' concern only terminals and flags. */
    case SYS_io_setup:
      return 1;
    case SYS_ioctl:
      return _IOC_TYPE(regs->rsi) != 'T';
    /* Our writes would bypass a filter of the contract's own. */
    case SYS_seccomp:
      return 1;
    case SYS_prctl:
      return (int)regs->rdi == PR_SET_SECCOMP;
  }
  /* The kernel ignores the upper half of the number, which could disguise any call. */
  return regs->orig_rax >= PERFORMED;
}

static void on_call(long task) {
  registers regs;
  unsigned long stop = 0;
  SYS(ptrace, PTRACE_GETEVENTMSG, task, 0, &stop);
  if (SYS(ptrace, PTRACE_GETREGS, task, 0, &regs) < 0) return;
  int is_entry = stop == CALL_ENTRY;
  if (stop == CALL_EXIT && regs.orig_rax - PERFORMED <= WRITE_BYTES_MAX) {
    regs.rax = regs.orig_rax - PERFORMED;
    SYS(ptrace, PTRACE_SETREGS, task, 0, &regs);
  }
  if (is_entry ? ends_log(&regs) : stop != CALL_EXIT) is_log_incomplete = 1;
  if (is_log_incomplete) return;
  switch (regs.orig_rax) {
    case SYS_write: case SYS_pwrite64: case SYS_writev: case SYS_pwritev: case SYS_pwritev2: case SYS_ftruncate:
      if (is_entry) take_over_write(task, &regs);
      return;
    case SYS_open: case SYS_openat: {
      int is_for_writing = (regs.orig_rax == SYS_open ? regs.rsi : regs.rdx) & O_ACCMODE;
      int file = !is_entry && is_for_writing && (long)regs.rax >= 0 ? inspect(task, regs.rax) : OTHER_FILE;
      if (file >= 0) log_range(file, 0, 0);
      return;
    }
    case SYS_close: case SYS_close_range: case SYS_dup2: case SYS_dup3:
      return count_call(&replacing_calls, is_entry);
    case SYS_mmap:
      if ((regs.r10 & (MAP_SHARED | MAP_ANONYMOUS)) == MAP_SHARED) on_quiet_call(task, regs.r8, is_entry);
      return;
    case SYS_splice:
      return on_quiet_call(task, regs.rdx, is_entry);
    case SYS_fallocate:
      return on_quiet_call(task, regs.rdi, is_entry);
  }
}

/* Even an ignored signal wakes a traced task. A call such as epoll_wait would then fail, which it does not without a tracer. */
static void hide_interruption(long task) {
  registers regs;
  if (SYS(ptrace, PTRACE_GETREGS, task, 0, &regs) < 0 || (long)regs.orig_rax < 0 || (long)regs.rax != -EINTR) return;
  regs.rax = -ERESTARTNOHAND;
  SYS(ptrace, PTRACE_SETREGS, task, 0, &regs);
  /* The call's timeout begins anew, which must not happen again and again. */
  is_log_incomplete = 1;
}

void on_stop(long task, int status) {
  int event = EVENT_OF(status), signal = WSTOPSIG(status), delivered = 0;
  if (++stop_count > logged.stops_max && logged.stops_max > 0) is_log_incomplete = 1;
  owes_result = 0;
  if (signal == SYSCALL_STOP) on_call(task);
  else if (event == 0) {
    hide_interruption(task);
    delivered = signal;
  } else if (event == PTRACE_EVENT_STOP && signal != SIGTRAP) is_log_incomplete = 1;
  SYS(ptrace, is_log_incomplete && !owes_result ? PTRACE_DETACH : PTRACE_SYSCALL, task, 0, delivered);
}
