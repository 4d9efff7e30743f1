#include "launcher/tracing.h"

#include <linux/futex.h>
#include <poll.h>
#include <sys/prctl.h>
#include <sys/wait.h>

#include "launcher/execution.h"
#include "launcher/x64/ahead.h"
#include "launcher/x64/seen-files.h"
#include "launcher/x64/tracee.h"
#include "system/system.h"

/* The contract's process waits for this, because it must be traced before it executes anything. */
static volatile int may_proceed;

void await_tracer(void) {
  while (!may_proceed) SYS(futex, &may_proceed, FUTEX_WAIT_PRIVATE, 0);
}

/* Waits for the next order without taking it. The init process ends if the waiting process dies. */
static void await_order(struct order *next) {
  struct pollfd events[] = {{ORDERS, POLLIN, 0}, {SYS(pidfd_open, CONTRACT), POLLIN, 0}};
  check(SYS(poll, events, 2, -1));
  if (events[1].revents != 0) end(1);
  SYS(close, events[1].fd);
  peek_order(next);
}

/* Returns false where a security policy forbids tracing. */
static int seize(void) {
  long options = PTRACE_O_TRACESYSGOOD | PTRACE_O_TRACEEXEC;
  /* The waiting process shares this flag with us. No code of the contract exists yet that could use the moment. */
  check(SYS(prctl, PR_SET_DUMPABLE, 1));
  long result = SYS(ptrace, PTRACE_SEIZE, CONTRACT, 0, options);
  check(SYS(prctl, PR_SET_DUMPABLE, 0));
  return result == 0;
}

static void proceed(void) {
  may_proceed = 1;
  SYS(futex, &may_proceed, FUTEX_WAKE_PRIVATE, 1);
}

static void start_ahead(void) {
  struct seen_file files[SEEN_MAX];
  seen = files;
  if (!prepare_ahead() || !seize()) {
    /* The order is dropped, and the next init process waits for the ledger. */
    SYS(read, ORDERS, &order, sizeof order);
    end(SYS(wait4, CONTRACT, 0, WNOHANG) != 0);
  }
  proceed();
  registers held;
  run_until_held(&held);

  struct order next;
  await_order(&next);
  order.is_ahead = 0;
  order.rest_ms = next.rest_ms;
  if (!is_equal((char *)&next, (char *)&order, sizeof order) || !are_seen_files_unchanged()) discard();
  seen = 0;
  check_mounts();
  replace_placeholders(&held);
  SYS(close, handover[0]);
  report(REPORTS, STARTED, 1);
  has_started = 1;
  SYS(ptrace, PTRACE_DETACH, CONTRACT);
}

void start_traced(void) {
  SYS(close, handover[1]);
  await_order(&order);
  if (order.is_ahead) return start_ahead();
  SYS(close, handover[0]);
  proceed();
}
