#include <linux/ptrace.h>
#include <sys/user.h>

#include "system/system.h"
#include "tracer/task.h"

#define PLACE(name) __builtin_offsetof(struct user_regs_struct, name)

void set_argument(struct task *task, int index, long value) {
  static const unsigned char PLACES[] = {PLACE(rdi), PLACE(rsi), PLACE(rdx), PLACE(r10), PLACE(r8), PLACE(r9)};
  SYS(ptrace, PTRACE_POKEUSR, task->id, PLACES[index], value);
}

void restore_argument(struct task *task, int index) {
  set_argument(task, index, task->args[index]);
}

void set_result(struct task *task, long value) {
  SYS(ptrace, PTRACE_POKEUSR, task->id, PLACE(rax), value);
}

void set_call(struct task *task, long number) {
  SYS(ptrace, PTRACE_POKEUSR, task->id, PLACE(orig_rax), number);
}
