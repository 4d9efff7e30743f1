#include "system.h"

#include <sched.h>
#include <signal.h>

#if defined(__x86_64__)

__asm__(".globl _start\n_start: xor %ebp, %ebp\n mov %rsp, %rdi\n and $-16, %rsp\n call run\n");

long call(long number, long a, long b, long c, long d, long e, long f) {
  register long r10 __asm__("r10") = d;
  register long r8 __asm__("r8") = e;
  register long r9 __asm__("r9") = f;
  __asm__ volatile("syscall" : "+a"(number) : "D"(a), "S"(b), "d"(c), "r"(r10), "r"(r8), "r"(r9) : "rcx", "r11", "memory");
  return number;
}

long clone_sharing_memory(void (*body)(void), void *stack_top) {
  long result = SYS_clone;
  __asm__ volatile("syscall\n test %%rax, %%rax\n jnz 1f\n call *%%rbx\n1:"
                   : "+a"(result)
                   : "D"((long)(CLONE_VM | SIGCHLD)), "S"(stack_top), "b"(body)
                   : "rcx", "r11", "cc", "memory");
  return result;
}

#elif defined(__aarch64__)

__asm__(".globl _start\n_start: mov x0, sp\n bl run\n");

long call(long number, long a, long b, long c, long d, long e, long f) {
  register long x8 __asm__("x8") = number;
  register long x0 __asm__("x0") = a;
  register long x1 __asm__("x1") = b;
  register long x2 __asm__("x2") = c;
  register long x3 __asm__("x3") = d;
  register long x4 __asm__("x4") = e;
  register long x5 __asm__("x5") = f;
  __asm__ volatile("svc 0" : "+r"(x0) : "r"(x8), "r"(x1), "r"(x2), "r"(x3), "r"(x4), "r"(x5) : "memory");
  return x0;
}

long clone_sharing_memory(void (*body)(void), void *stack_top) {
  register long x8 __asm__("x8") = SYS_clone;
  register long x0 __asm__("x0") = CLONE_VM | SIGCHLD;
  register void *x1 __asm__("x1") = stack_top;
  __asm__ volatile("svc 0\n cbnz x0, 1f\n blr %3\n1:" : "+&r"(x0) : "r"(x8), "r"(x1), "r"(body) : "memory");
  return x0;
}

#endif

_Noreturn void end(int code) {
  for (;;) SYS(exit_group, code);
}

int is_equal(const char *a, const char *b, long size) {
  while (size > 0 && *a++ == *b++) size--;
  return size == 0;
}

/* The compiler calls these two to copy and to clear structures. */
void *memcpy(void *to, const void *from, unsigned long size) {
  for (unsigned long at = 0; at < size; at++) ((char *)to)[at] = ((const char *)from)[at];
  return to;
}

void *memset(void *to, int byte, unsigned long size) {
  for (unsigned long at = 0; at < size; at++) ((char *)to)[at] = byte;
  return to;
}
