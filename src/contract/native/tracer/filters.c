#include "filters.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/filter.h>
#include <linux/futex.h>
#include <linux/prctl.h>
#include <linux/seccomp.h>
#include <unistd.h>

#include "system/system.h"
#include "tracer/calls.h"
#include "tracer/files.h"

#define RETURN(action) BPF_STMT(BPF_RET | BPF_K, action)
#define STOP RETURN(SECCOMP_RET_TRACE)
#define ALLOW RETURN(SECCOMP_RET_ALLOW)
#define JUMP(test, value, yes, no) BPF_JUMP(BPF_JMP | test | BPF_K, value, yes, no)
#define LOAD_AT(offset) BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offset)
#define LOAD_NUMBER LOAD_AT(__builtin_offsetof(struct seccomp_data, nr))
/* Both architectures are little-endian. */
#define LOAD_LOW(index) LOAD_AT(__builtin_offsetof(struct seccomp_data, args[index]))
#define LOAD_HIGH(index) LOAD_AT(__builtin_offsetof(struct seccomp_data, args[index]) + 4)
/* Runs the next steps for this call only. */
#define ON(name, steps) JUMP(BPF_JEQ, SYS_##name, 0, steps)

#define TRACE(name) ON(name, 1), STOP
#define REFUSE(name) ON(name, 1), RETURN(SECCOMP_RET_ERRNO | EPERM)
#define TRACE_IF(name, index, test, value) ON(name, 4), LOAD_LOW(index), JUMP(test, value, 0, 1), STOP, ALLOW
#define TRACE_UNLESS(name, index, test, value) ON(name, 4), LOAD_LOW(index), JUMP(test, value, 1, 0), STOP, ALLOW
/* A negative id, which names a process group, is above the base too. */
#define TRACE_ID(name, index) TRACE_IF(name, index, BPF_JGE, PID_BASE)

#ifdef __x86_64__
#define OLD_SHARED_CALLS TRACE(time), TRACE(stat), TRACE(lstat),
#define OLD_AGREED_CALLS TRACE(getpgrp), TRACE(readlink), TRACE_UNLESS(open, 1, BPF_JSET, O_ACCMODE | O_CREAT),
#else
#define OLD_SHARED_CALLS
#define OLD_AGREED_CALLS
#endif

#define SHARED_CALLS                                                                                                          \
  /* Runtimes read the monotonic clock all the time, and it stays as it is. */                                                \
  ON(clock_gettime, 6), LOAD_LOW(0), JUMP(BPF_JEQ, CLOCK_REALTIME, 2, 0), JUMP(BPF_JEQ, CLOCK_REALTIME_COARSE, 1, 0),         \
  JUMP(BPF_JEQ, CLOCK_TAI, 0, 1), STOP, ALLOW,                                                                                \
  /* The C library names the wall clock also in waits that have no deadline. */                                               \
  ON(futex, 8), LOAD_LOW(1), JUMP(BPF_JSET, FUTEX_CLOCK_REALTIME, 0, 5), LOAD_LOW(3), JUMP(BPF_JEQ, 0, 0, 2), LOAD_HIGH(3),   \
  JUMP(BPF_JEQ, 0, 1, 0), STOP, ALLOW,                                                                                        \
  TRACE(read), TRACE(readv), TRACE(gettimeofday), TRACE(getrandom), TRACE(getdents64), TRACE(sched_getaffinity),              \
  TRACE(fstat), TRACE(newfstatat), TRACE(statx), TRACE(clock_nanosleep), OLD_SHARED_CALLS                                     \
  TRACE_IF(timerfd_settime, 1, BPF_JSET, TIMER_ABSTIME), TRACE_IF(timer_settime, 1, BPF_JSET, TIMER_ABSTIME)

static struct sock_filter contract[] = {
    LOAD_NUMBER,
    /* The sandbox allows these calls for the tracer's sake, and the contract must not inherit that. */
    REFUSE(ptrace), REFUSE(process_vm_readv), REFUSE(process_vm_writev),
    ON(pwrite64, 3), LOAD_HIGH(3), JUMP(BPF_JEQ, ORDER_HIGH, 0, 1), STOP, ALLOW};

static struct sock_filter simulation[] = {LOAD_NUMBER, SHARED_CALLS, TRACE(uname), TRACE(nanosleep), ALLOW};

#define ID_CALLS                                                                                                               \
  TRACE(getpid), TRACE(getppid), TRACE(getpgid), TRACE(getsid), TRACE(setsid), TRACE(setpgid), TRACE(wait4), TRACE(waitid),    \
  TRACE_ID(kill, 0), TRACE_ID(tgkill, 0), TRACE_ID(rt_sigqueueinfo, 0), TRACE_ID(rt_tgsigqueueinfo, 0),                        \
  TRACE_ID(pidfd_open, 0), TRACE_ID(prlimit64, 0), TRACE_ID(sched_setaffinity, 0), TRACE_ID(sched_getparam, 0),                \
  TRACE_ID(sched_setparam, 0), TRACE_ID(sched_getscheduler, 0), TRACE_ID(sched_setscheduler, 0),                               \
  TRACE_ID(getpriority, 1), TRACE_ID(setpriority, 1), TRACE_IF(fcntl, 1, BPF_JEQ, F_SETOWN), TRACE(readlinkat)

static struct sock_filter first_revision[] = {
    LOAD_NUMBER, SHARED_CALLS, TRACE(utimensat), OLD_AGREED_CALLS ID_CALLS,
    TRACE_UNLESS(openat, 2, BPF_JSET, O_ACCMODE | O_CREAT), ALLOW};

/* Later calls fail as on Linux 5.3, the oldest kernel that can run the tracer. Programs then take the same path everywhere. */
#define NEWEST_CALL 435
#define FAIL(name, error) ON(name, 1), RETURN(SECCOMP_RET_ERRNO | error)
#define STOP_IF_SET(index) LOAD_LOW(index), JUMP(BPF_JEQ, 0, 0, 2), LOAD_HIGH(index), JUMP(BPF_JEQ, 0, 1, 0), STOP, ALLOW
#define TRACE_IF_SET(name, index) ON(name, 6), STOP_IF_SET(index)
#define TRACE_IF_POSITIVE(name, index) ON(name, 5), LOAD_LOW(index), JUMP(BPF_JEQ, 0, 2, 0), JUMP(BPF_JSET, 1U << 31, 1, 0), STOP, ALLOW
/* An open(2) matters if it may create a file, or reads one, which may describe the machine. */
#define TRACE_OPEN(name, index) \
  ON(name, 5), LOAD_LOW(index), JUMP(BPF_JSET, CREATING_FLAGS, 1, 0), JUMP(BPF_JSET, O_ACCMODE, 1, 0), STOP, ALLOW
#define MASK(bits) BPF_STMT(BPF_ALU | BPF_AND | BPF_K, bits)
/* The kinds of ioctl(2) that only some file systems know: flags and extents, clones of files, and those of XFS. */
#define IOCTL_KIND(kind) ((kind) << 8)

/* protocols/agreed-world.md has the same list as a table. The most frequent calls come first. */
static struct sock_filter second_revision[] = {
    LOAD_NUMBER, JUMP(BPF_JGT, NEWEST_CALL, 0, 1), RETURN(SECCOMP_RET_ERRNO | ENOSYS),
    /* Only these operations have a timeout. The others leave anything in its register. */
    ON(futex, 13), LOAD_LOW(1), MASK(FUTEX_CMD_MASK), JUMP(BPF_JEQ, FUTEX_WAIT, 4, 0), JUMP(BPF_JEQ, FUTEX_WAIT_BITSET, 3, 0),
    JUMP(BPF_JEQ, FUTEX_LOCK_PI, 2, 0), JUMP(BPF_JEQ, FUTEX_LOCK_PI2, 1, 0), JUMP(BPF_JEQ, FUTEX_WAIT_REQUEUE_PI, 0, 5), STOP_IF_SET(3),
    /* Clocks and timers */
    TRACE(clock_gettime), TRACE(gettimeofday), TRACE(clock_getres), TRACE(nanosleep), TRACE(clock_nanosleep),
    TRACE_IF_POSITIVE(epoll_pwait, 3), TRACE_IF_SET(ppoll, 2), TRACE_IF_SET(pselect6, 4), TRACE_IF_SET(rt_sigtimedwait, 2),
    TRACE_IF_SET(semtimedop, 3), TRACE(setitimer), TRACE(timer_settime), TRACE(timer_delete), TRACE(timerfd_settime),
    /* After a signal handler, the same wait is a new one and no repetition. */
    TRACE(rt_sigreturn),
    /* Random bytes */
    TRACE(read), TRACE(readv), TRACE(pread64), TRACE(preadv), TRACE(preadv2), TRACE(sendfile), TRACE(splice), TRACE(getrandom),
    /* Files */
    TRACE(fstat), TRACE(newfstatat), TRACE(statx), TRACE(getdents64), TRACE_OPEN(openat, 2), TRACE(mkdirat), TRACE(mknodat),
    TRACE(symlinkat), TRACE(linkat), TRACE(unlinkat), TRACE(renameat), TRACE(renameat2), TRACE(fchmod), TRACE(fchmodat),
    TRACE(utimensat), TRACE(statfs), TRACE(fstatfs),
    /* The machine and its processes */
    TRACE(sched_getaffinity), TRACE(getcpu), TRACE(getrusage), TRACE(times), TRACE(sysinfo), TRACE(uname),
    TRACE_IF(prctl, 0, BPF_JEQ, PR_SET_DUMPABLE), ID_CALLS,
#ifdef __x86_64__
    TRACE(time), TRACE(alarm), TRACE_IF_POSITIVE(epoll_wait, 3), TRACE_IF_POSITIVE(poll, 2), TRACE_IF_SET(select, 4),
    TRACE(stat), TRACE(lstat), TRACE_OPEN(open, 1), TRACE(creat), TRACE(mkdir), TRACE(mknod), TRACE(symlink), TRACE(link),
    TRACE(unlink), TRACE(rmdir), TRACE(rename), TRACE(chmod), TRACE(utime), TRACE(utimes), TRACE(futimesat),
    TRACE(getpgrp), TRACE(readlink), FAIL(getdents, ENOSYS), FAIL(ustat, ENOSYS), FAIL(sysfs, ENOSYS), FAIL(_sysctl, ENOSYS),
#endif
    /* These would show the real clock, the real processor, or real random bytes. */
    FAIL(adjtimex, EPERM), FAIL(clock_adjtime, EPERM), FAIL(mq_open, ENOSYS), FAIL(rseq, ENOSYS), FAIL(io_setup, ENOSYS),
    /* These depend on the file system, or on facts that the state does not hold. */
    FAIL(setxattr, EOPNOTSUPP), FAIL(lsetxattr, EOPNOTSUPP), FAIL(fsetxattr, EOPNOTSUPP), FAIL(getxattr, EOPNOTSUPP),
    FAIL(lgetxattr, EOPNOTSUPP), FAIL(fgetxattr, EOPNOTSUPP), FAIL(listxattr, EOPNOTSUPP), FAIL(llistxattr, EOPNOTSUPP),
    FAIL(flistxattr, EOPNOTSUPP), FAIL(removexattr, EOPNOTSUPP), FAIL(lremovexattr, EOPNOTSUPP), FAIL(fremovexattr, EOPNOTSUPP),
    FAIL(name_to_handle_at, EOPNOTSUPP), FAIL(copy_file_range, ENOSYS), FAIL(mincore, ENOSYS),
    ON(lseek, 4), LOAD_LOW(2), JUMP(BPF_JGE, SEEK_DATA, 0, 1), RETURN(SECCOMP_RET_ERRNO | EINVAL), ALLOW,
    ON(ioctl, 6), LOAD_LOW(1), MASK(IOCTL_KIND(0xff)), JUMP(BPF_JEQ, IOCTL_KIND('f'), 2, 0), JUMP(BPF_JEQ, IOCTL_KIND(0x94), 1, 0),
    JUMP(BPF_JEQ, IOCTL_KIND('X'), 0, 1), RETURN(SECCOMP_RET_ERRNO | ENOTTY), ALLOW};

static int install(struct sock_filter *steps, unsigned long bytes) {
  struct sock_fprog program = {bytes / sizeof *steps, steps};
  SYS(prctl, PR_SET_NO_NEW_PRIVS, 1);
  return SYS(prctl, PR_SET_SECCOMP, SECCOMP_MODE_FILTER, &program) == 0;
}

int confine_contract(void) {
  return install(contract, sizeof contract);
}

int filter_for_simulation(void) {
  return install(simulation, sizeof simulation);
}

int filter_for_agreed_world(void) {
  return revision >= FULL_FILTER ? install(second_revision, sizeof second_revision) : install(first_revision, sizeof first_revision);
}

int print_filter(void) {
  return SYS(write, 1, second_revision, sizeof second_revision) == sizeof second_revision;
}
