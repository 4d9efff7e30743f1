/* The state that all parts of the tracer share. It lies below them, so that none calls up into the main loop. */
#include <linux/ptrace.h>

#include "system/system.h"
#include "tracer/world.h"

struct settings settings;
struct moment moment;
long first_id, started_ns;
int revision = FIRST_REVISION;

void release(struct task *task, enum verdict verdict) {
  SYS(ptrace, verdict == FOLLOW ? PTRACE_SYSCALL : PTRACE_CONT, task->id);
}
