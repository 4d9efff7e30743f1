/*
 * A library that the http adapter preloads, so that a server does not take its callers for local ones. A sandbox has only
 * the loopback, so the adapter connects from 127.88.99.1, which is shown as 192.88.99.1 (src/adapters/http/callers.ts).
 * IPv6 has no second address there, so ::1 is shown as that too.
 */
#include "system/system.h"

#define INET 2
#define INET6 10

int *__errno_location(void);

/* Both kinds of struct sockaddr begin with the family and the port. The kernel has filled `size` bytes. */
static void disguise(unsigned char *address, unsigned size) {
  static const char LOOPBACK6[16] = {[15] = 1}, MAPPED[] = "\0\0\0\0\0\0\0\0\0\0\xff\xff\x7f\x58\x63\x01";
  unsigned family = size < 8 ? 0 : *(unsigned short *)address;
  if (family == INET && is_equal((char *)address + 4, MAPPED + 12, 4)) address[4] = 192;
  if (family != INET6 || size < 24) return;
  if (!is_equal((char *)address + 8, MAPPED, 16) && !is_equal((char *)address + 8, LOOPBACK6, 16)) return;
  for (int at = 10; at < 16; at++) address[8 + at] = MAPPED[at];
  address[20] = 192;
}

static int ask(long number, int fd, void *address, unsigned *size, int flags) {
  unsigned room = address && size ? *size : 0;
  long result = call(number, fd, (long)address, (long)size, flags, 0, 0);
  if (result < 0) return *__errno_location() = -result, -1;
  if (room > 0) disguise(address, *size < room ? *size : room);
  return result;
}

int accept4(int fd, void *address, unsigned *size, int flags) {
  return ask(SYS_accept4, fd, address, size, flags);
}

int accept(int fd, void *address, unsigned *size) {
  return ask(SYS_accept, fd, address, size, 0);
}

int getpeername(int fd, void *address, unsigned *size) {
  return ask(SYS_getpeername, fd, address, size, 0);
}

/* system.c refers to this, and a loader that binds all symbols at once, as musl's does, must find it. */
_Noreturn void run(long *) {
  __builtin_trap();
}
