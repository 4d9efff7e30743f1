#include "filters.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/filter.h>
#include <linux/futex.h>
#include <linux/prctl.h>
#include <linux/seccomp.h>

#include "system/system.h"
#include "tracer/calls.h"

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

static struct sock_filter agreed[] = {
    LOAD_NUMBER, SHARED_CALLS, TRACE(utimensat), OLD_AGREED_CALLS
    TRACE(getpid), TRACE(getppid), TRACE(getpgid), TRACE(getsid), TRACE(setsid), TRACE(setpgid), TRACE(wait4), TRACE(waitid),
    TRACE_ID(kill, 0), TRACE_ID(tgkill, 0), TRACE_ID(rt_sigqueueinfo, 0), TRACE_ID(rt_tgsigqueueinfo, 0),
    TRACE_ID(pidfd_open, 0), TRACE_ID(prlimit64, 0), TRACE_ID(sched_setaffinity, 0), TRACE_ID(sched_getparam, 0),
    TRACE_ID(sched_setparam, 0), TRACE_ID(sched_getscheduler, 0), TRACE_ID(sched_setscheduler, 0),
    TRACE_ID(getpriority, 1), TRACE_ID(setpriority, 1), TRACE_IF(fcntl, 1, BPF_JEQ, F_SETOWN),
    TRACE(readlinkat), TRACE_UNLESS(openat, 2, BPF_JSET, O_ACCMODE | O_CREAT), ALLOW};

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
  return install(agreed, sizeof agreed);
}
