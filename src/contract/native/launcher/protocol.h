/* What the node and the launcher tell each other. src/contract/launcher/protocol.ts is the node's side. */
#pragma once

#include <sys/resource.h>

/* The launcher starts with these descriptors. The contract's process inherits none from OWN_FDS on. */
enum { ORDERS = 3, REPORTS, SETUP, PROGRAM, OWN_FDS = 8 };

enum mode { UNCONFINED, STANDING_SANDBOX, SINGLE_USE_SANDBOX };

/*
 * The content of SETUP. The limits are followed by the steps of the seccomp filters, and then by strings: the contract
 * directory, the mount options of /tmp, an interpreter's script, the environment, the interpreter's command, and the paths
 * that it must not see ahead of its ledger.
 */
struct setup {
  unsigned long mode, has_own_network, limit_count, variable_count, command_count, path_count;
  unsigned long inherited_steps, rest_steps, tracing_steps;
  struct {
    unsigned long resource;
    struct rlimit values;
  } limits[];
};

/* Each message on ORDERS repeats the order, and carries the next descriptors of the contract (SCM_RIGHTS). */
struct order {
  unsigned fd_count, open_files_limit;
  /* Such an order predicts the next one. It carries placeholders for the three standard descriptors, and gets no report. */
  unsigned is_ahead;
  /* The namespaces are replaced this long after the execution, which is less than a second, or at the next order. */
  unsigned rest_ms;
};

enum report {
  /* The next contract will have this pid. A sandbox does not report it. */
  WAITING,
  /* No code of the contract runs before this report. The value is 1 if its interpreter was started ahead. */
  STARTED,
  /* A system call has failed with this errno. */
  FAILED,
  /* The contract has ended with this wait status, and none of its processes is left. */
  ENDED,
  /* The contract has ended with this wait status, but the node has to kill its remaining processes. */
  ENDED_WITH_STRAYS
};

void report(long reports, enum report kind, int value);

/* Returns the result of a successful system call. Otherwise it reports the error and ends the process. */
long check_to(long reports, long result);

long check(long result);
