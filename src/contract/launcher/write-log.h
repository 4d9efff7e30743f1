/*
 * Logs where a contract writes in the state's large files. docs/development/storage.md explains why no change is missed.
 *
 * The init process performs these writes in the contract's stead, so no thread can move a write after it was logged. The
 * kernel tells the node if any other process has written. Only the changes that the kernel keeps quiet about must all be
 * noticed here.
 */
#include <limits.h>
#include <linux/kcmp.h>
#include <stddef.h>

#define WRITE_BYTES_MAX (16 << 20)
#define FILE_END LONG_MAX
#define PIDFD_OF_THREAD O_EXCL
/* With this result the kernel repeats an interrupted call, unless a signal handler runs. */
#define ERESTARTNOHAND 514
/* These stand for a descriptor of no logged file, and for a descriptor that cannot be inspected. */
enum { OTHER_FILE = -1, UNKNOWN_FILE = -2 };

#define LOAD(field) BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, field))
#define SKIP_UNLESS(value, steps) BPF_JUMP(BPF_JMP | BPF_JEQ, value, 0, steps)
#define RETURN(action) BPF_STMT(BPF_RET, SECCOMP_RET_##action)
#define STOP_AT(name) SKIP_UNLESS(SYS_##name, 1), RETURN(TRACE)
#define BY_ARGUMENT(name, index, mask, value, equal, other) \
  SKIP_UNLESS(SYS_##name, 5), LOAD(args[index]), BPF_STMT(BPF_ALU | BPF_AND, mask), SKIP_UNLESS(value, 1), RETURN(equal), RETURN(other)

/* The sandbox's refusals take precedence over this filter. They cover io_uring and other architectures. */
static const struct sock_filter WRITE_FILTER[] = {
  LOAD(nr),
  STOP_AT(write), STOP_AT(pwrite64), STOP_AT(writev), STOP_AT(pwritev), STOP_AT(pwritev2), STOP_AT(ftruncate),
  STOP_AT(close), STOP_AT(close_range), STOP_AT(dup2), STOP_AT(dup3),
  STOP_AT(splice), STOP_AT(fallocate), STOP_AT(io_setup), STOP_AT(seccomp),
  BY_ARGUMENT(mmap, 3, MAP_SHARED | MAP_ANONYMOUS, MAP_SHARED, TRACE, ALLOW),
  BY_ARGUMENT(open, 1, O_ACCMODE, O_RDONLY, ALLOW, TRACE),
  BY_ARGUMENT(openat, 2, O_ACCMODE, O_RDONLY, ALLOW, TRACE),
  /* Requests of type 'T' concern terminals and flags. Others may exchange a file's blocks. */
  BY_ARGUMENT(ioctl, 1, 0xff00, 'T' << 8, ALLOW, TRACE),
  RETURN(ALLOW)
};

static struct logged_files logged;
static long range_count, stop_count;
/* The contract's process may set this while it still shares our memory. */
static volatile int is_log_incomplete;
static int has_several_tasks;
/* These count the calls under way that rely on an inspected descriptor, and those that may replace a descriptor. */
static long inspected_calls, replacing_calls;

static void install_write_filter(void) {
  struct sock_fprog filter = {sizeof WRITE_FILTER / sizeof *WRITE_FILTER, (struct sock_filter *)WRITE_FILTER};
  if (SYS(prctl, PR_SET_SECCOMP, SECCOMP_MODE_FILTER, &filter) < 0) is_log_incomplete = 1;
}

static void open_write_log(void) {
  if (SYS(pread64, WRITE_LOG, &logged, sizeof logged) != sizeof logged) end(1);
}

static void log_range(long file, long start, long end) {
  struct range range = {file, start, end};
  if (++range_count >= RANGES_MAX || SYS(write, WRITE_LOG, &range, sizeof range) != sizeof range) is_log_incomplete = 1;
}

static void close_write_log(void) {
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
  /* Before Linux 6.9, only a main thread has a pidfd. */
  long owner = SYS(pidfd_open, SYS(kcmp, task, CONTRACT, KCMP_FILES) == 0 ? CONTRACT : task);
  if (owner < 0) owner = SYS(pidfd_open, task, PIDFD_OF_THREAD);
  long copy = SYS(pidfd_getfd, owner, fd);
  SYS(close, owner);
  return copy;
}

/* Fetches the bytes of a write call. Returns their count, or -1. */
static long fetch_bytes(long task, const registers *regs, char *bytes) {
  struct iovec parts[IOV_MAX];
  unsigned long count = 1, size = 0;
  parts[0] = (struct iovec){(void *)regs->rsi, regs->rdx};
  if (regs->orig_rax != SYS_write && regs->orig_rax != SYS_pwrite64) {
    count = regs->rdx;
    if (count > IOV_MAX || read_memory(task, regs->rsi, parts, count * sizeof *parts) != (long)(count * sizeof *parts)) return -1;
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
  /* The kernel skips a call with this number. */
  regs->orig_rax = -1;
  regs->rax = result;
  SYS(ptrace, PTRACE_SETREGS, task, 0, regs);
}

/* Another thread could swap a logged file in between our look at a descriptor and its use, so such calls must not overlap. */
static int count_call(long *calls, int is_entry) {
  if (!has_several_tasks) return 0;
  *calls += is_entry ? 1 : -1;
  if (inspected_calls > 0 && replacing_calls > 0) is_log_incomplete = 1;
  return 1;
}

/* Handles a call that may change the file behind `fd` without any notification. */
static int on_quiet_call(long task, unsigned fd, int is_entry) {
  int file = is_entry ? inspect(task, fd) : OTHER_FILE;
  if (file == UNKNOWN_FILE) is_log_incomplete = 1;
  if (file >= 0) log_range(file, 0, FILE_END);
  return count_call(&inspected_calls, is_entry);
}

/* Handles the entry or the exit of a call of WRITE_FILTER. Returns whether its exit matters. */
static int on_call(long task, int is_entry) {
  registers regs;
  if (SYS(ptrace, PTRACE_GETREGS, task, 0, &regs) < 0) return 0;
  switch (regs.orig_rax) {
    case SYS_write: case SYS_pwrite64: case SYS_writev: case SYS_pwritev: case SYS_pwritev2: case SYS_ftruncate:
      take_over_write(task, &regs);
      return 0;
    case SYS_open: case SYS_openat: {
      int file = is_entry || (long)regs.rax < 0 ? OTHER_FILE : inspect(task, regs.rax);
      if (file >= 0) log_range(file, 0, 0);
      return 1;
    }
    case SYS_close: case SYS_close_range: case SYS_dup2: case SYS_dup3:
      return count_call(&replacing_calls, is_entry);
    case SYS_mmap:
      return on_quiet_call(task, regs.r8, is_entry);
    case SYS_splice:
      return on_quiet_call(task, regs.rdx, is_entry);
    case SYS_fallocate:
      return on_quiet_call(task, regs.rdi, is_entry);
  }
  /* Asynchronous I/O and ioctl requests name their files in memory. A filter of the contract's own could bypass ours. */
  is_log_incomplete = 1;
  return 0;
}

/* Even an ignored signal wakes a traced task. A call such as epoll_wait would then fail, which it does not without a tracer. */
static void hide_interruption(long task) {
  registers regs;
  if (SYS(ptrace, PTRACE_GETREGS, task, 0, &regs) < 0 || (long)regs.orig_rax < 0 || (long)regs.rax != -EINTR) return;
  regs.rax = -ERESTARTNOHAND;
  SYS(ptrace, PTRACE_SETREGS, task, 0, &regs);
}

/* Handles any stop of a traced task, and lets the task go on. */
static void on_stop(long task, int status) {
  int event = EVENT_OF(status), signal = WSTOPSIG(status), request = PTRACE_CONT, delivered = 0;
  stop_count++;
  if (task != CONTRACT || (event >= PTRACE_EVENT_FORK && event <= PTRACE_EVENT_CLONE)) has_several_tasks = 1;
  if (event == PTRACE_EVENT_SECCOMP) {
    if (!is_log_incomplete && on_call(task, 1)) request = PTRACE_SYSCALL;
  } else if (signal == SYSCALL_STOP) on_call(task, 0);
  else if (event == PTRACE_EVENT_STOP && signal != SIGTRAP) request = PTRACE_LISTEN;
  else if (event == 0) {
    hide_interruption(task);
    delivered = signal;
  }
  SYS(ptrace, request, task, 0, delivered);
}
