#include <elf.h>
#include <linux/ptrace.h>
#include <sys/uio.h>

#include "system/system.h"
#include "tracer/task.h"

void set_argument(struct task *task, int index, long value) {
  struct user_pt_regs registers = {0};
  struct iovec all = {&registers, sizeof registers};
  if (SYS(ptrace, PTRACE_GETREGSET, task->id, NT_PRSTATUS, &all) < 0) return;
  registers.regs[index] = value;
  SYS(ptrace, PTRACE_SETREGSET, task->id, NT_PRSTATUS, &all);
}

/* The result takes the register of the first argument. */
void restore_argument(struct task *task, int index) {
  if (index > 0) set_argument(task, index, task->args[index]);
}

void set_result(struct task *task, long value) {
  set_argument(task, 0, value);
}

void set_call(struct task *task, long number) {
  int narrow = number;
  SYS(ptrace, PTRACE_SETREGSET, task->id, NT_ARM_SYSTEM_CALL, &((struct iovec){&narrow, sizeof narrow}));
}
