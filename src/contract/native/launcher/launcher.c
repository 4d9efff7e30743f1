/*
 * The launcher starts one execution of a contract after another. Its arguments are the contract's program, absolute, and
 * that program's arguments. The next contract's process exists ahead of time, and waits for its descriptors.
 *
 *   UNCONFINED          launcher -> contract
 *   STANDING_SANDBOX    bwrap -> launcher -> init of new pid, mount and IPC namespaces -> contract
 *   SINGLE_USE_SANDBOX  bwrap -> launcher as init -> contract
 *
 * The launcher recovers from nothing. It ends on any irregularity, and the node starts another.
 * Without arguments, it only does the job of remote-addresses.h.
 */
#include <errno.h>
#include <fcntl.h>
#include <linux/seccomp.h>
#include <poll.h>
#include <sched.h>
#include <signal.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include "launcher/descriptors.h"
#include "launcher/execution.h"
#include "launcher/namespaces.h"
#include "launcher/protocol.h"
#include "launcher/remote-addresses.h"
#include "launcher/setup.h"
#include "launcher/tracing.h"
#include "system/system.h"

static long parent;

/* Copies one of the launcher's descriptors to a number beyond those of the contract. */
static long move_away(int fd) {
  long copy = SYS(fcntl, fd, F_DUPFD_CLOEXEC, order.fd_count + OWN_FDS);
  return check(copy < 0 ? -EMFILE : copy);
}

/* Waits for the node's order, and executes the contract. */
static void become_contract(void) {
  for (unsigned index = 0; index < setup->limit_count; index++) {
    check(SYS(prlimit64, 0, setup->limits[index].resource, &setup->limits[index].values));
  }
  if (may_trace()) {
    check(SYS(prctl, PR_SET_SECCOMP, SECCOMP_MODE_FILTER, &tracing_filter));
    await_tracer();
  } else peek_order(&order);

  if (!order.is_ahead) check_mounts();
  if (setup->mode == UNCONFINED) check(SYS(setsid));
  /* If the launcher was killed meanwhile, nobody would report the contract's end. */
  if (SYS(getppid) != parent) end(1);
  check(SYS(chdir, contract_dir));

  long orders = move_away(ORDERS), reports = move_away(REPORTS);
  long placeholder = order.is_ahead ? move_away(handover[1]) : -1;
  for (int fd = 0; fd < OWN_FDS; fd++) SYS(close, fd);
  unsigned given = order.is_ahead ? STANDARD_FDS : order.fd_count;
  receive_descriptors(orders, reports, given);
  for (; given < order.fd_count; given++) check_to(reports, SYS(dup3, placeholder, given));
  struct rlimit open_files = {order.open_files_limit, order.open_files_limit};
  check_to(reports, SYS(prlimit64, 0, RLIMIT_NOFILE, &open_files));

  if (!order.is_ahead) {
    report(reports, STARTED, 0);
    has_started = 1;
  }
  long result = SYS(execve, arguments[1], arguments + 1, environment);
  /* The shell runs a script that names no interpreter, as with execvp(3). */
  if (result == -ENOEXEC) result = SYS(execve, arguments[0], arguments, environment);
  check_to(reports, result);
}

/* Runs one contract and returns its wait status. Orphans are reaped meanwhile. */
static int run_contract(void) {
  static char stack[8192] __attribute__((aligned(16)));
  has_started = 0;
  parent = SYS(getpid);
  if (may_trace()) check(SYS(socketpair, AF_UNIX, SOCK_SEQPACKET, 0, handover));
  long contract = check(clone_sharing_memory(become_contract, stack + sizeof stack));
  if (setup->mode == UNCONFINED) report(REPORTS, WAITING, contract);
  if (may_trace()) start_traced();
  int status;
  while (check(SYS(wait4, -1, &status, __WALL)) != contract) {}
  if (!has_started) end(1);
  return status;
}

/* Reaps children, and returns whether none is left. */
static int reap_all(int flags) {
  long result;
  do result = SYS(wait4, -1, 0, __WALL | flags);
  while (result > 0);
  return result == -ECHILD;
}

static void serve_unconfined(void) {
  /* A subreaper without children knows that the contract has left no process behind. */
  check(SYS(prctl, PR_SET_CHILD_SUBREAPER, 1));
  for (int is_clean = 1; is_clean;) {
    int status = run_contract();
    is_clean = reap_all(WNOHANG);
    report(REPORTS, is_clean ? ENDED : ENDED_WITH_STRAYS, status);
  }
  /* The node finds the strays as our descendants. */
  reap_all(0);
}

/* Serves one execution as the init process of its pid namespace, whose only right beyond the contract's may be to trace it. */
_Noreturn static void serve_as_init(void) {
  /* Anywhere else, kill(-1) would hit processes that are not the contract's. */
  if (SYS(getpid) != 1) check(-EPERM);
  drop_capabilities();
  /* The contract must not reach our memory or descriptors through /proc/1. */
  check(SYS(prctl, PR_SET_DUMPABLE, 0));
  check(SYS(prctl, PR_SET_SECCOMP, SECCOMP_MODE_FILTER, &rest_filter));
  int status = run_contract();
  if (!reap_all(WNOHANG)) {
    SYS(kill, -1, SIGKILL);
    if (!reap_all(0)) end(1);
  }
  report(REPORTS, ENDED, status);
  struct pollfd next_order = {ORDERS, POLLIN, 0};
  SYS(ppoll, &next_order, 1, &(struct timespec){.tv_nsec = order.rest_ms * 1000000L});
  end(next_order.revents & POLLHUP ? 1 : 0);
}

static void serve_standing_sandbox(void) {
  if (setup->has_own_network) note_unused_network();
  for (;;) {
    long init = check(SYS(clone, CLONE_NEWPID | CLONE_NEWNS | CLONE_NEWIPC | SIGCHLD));
    if (init == 0) {
      /* In the launcher's process group, the contract could signal or renice the launcher. */
      check(SYS(setsid));
      mount_fresh(tmp_options);
      serve_as_init();
    }
    int status;
    check(SYS(wait4, init, &status));
    if (status != 0) return;
    if (setup->has_own_network) renew_network();
  }
}

_Noreturn void run(long *stack) {
  if (stack[0] == 1) add_remote_addresses();
  long size = check(SYS(lseek, SETUP, 0, SEEK_END));
  setup = (struct setup *)check(call(SYS_mmap, 0, size, PROT_READ, MAP_PRIVATE, SETUP, 0));
  SYS(close, SETUP);
  SYS(close, PROGRAM);
  char *list_entries[count_list_entries()];
  parse_setup(list_entries);
  arguments = (char **)(stack + 1);
  arguments[0] = "/bin/sh";
  SYS(prctl, PR_SET_NAME, "hp-launcher");

  if (setup->mode == UNCONFINED) {
    serve_unconfined();
    end(0);
  }
  if (setup->mode == STANDING_SANDBOX) {
    forbid_user_namespaces();
    empty_bounding_set();
  }
  mount_table = check(SYS(openat, AT_FDCWD, "/proc/self/mountinfo", O_RDONLY | O_CLOEXEC));
  check(SYS(prctl, PR_SET_NO_NEW_PRIVS, 1));
  check(SYS(prctl, PR_SET_SECCOMP, SECCOMP_MODE_FILTER, &inherited_filter));
  if (setup->mode == SINGLE_USE_SANDBOX) serve_as_init();
  serve_standing_sandbox();
  end(0);
}
