/*
 * A library that the adapters preload in the agreed world. It keeps other libraries from taking entropy from the
 * processor, by RDRAND or by the jitter of RDTSC, which no tracer sees. They then rely on getrandom(2), which is agreed.
 * It also replaces a seed that Java takes from the clock.
 *
 * The adapter carries this library, so a program gets the same bytes on nodes of all releases.
 */
#include <errno.h>

#include "system/system.h"

/* These two are the C library's. On a 64-bit system, fopen64 is another name of its fopen. */
void *fopen64(const char *path, const char *mode);
void *fmemopen(const void *bytes, unsigned long size, const char *mode);

#define SERVE(file, text) \
  if (path && is_equal(path, file, sizeof file)) return fmemopen(text, sizeof text - 1, "r")

/* libgcrypt takes these settings from /etc alone. */
void *fopen(const char *path, const char *mode) {
  SERVE("/etc/gcrypt/hwf.deny", "intel-rdrand\nintel-rdtsc\npadlock-rng\n");
  SERVE("/etc/gcrypt/random.conf", "disable-jent\n");
  return fopen64(path, mode);
}

/* std::random_device::_M_getval() of libstdc++. */
unsigned _ZNSt13random_device9_M_getvalEv(void *) {
  unsigned value;
  for (long count; (count = SYS(getrandom, &value, sizeof value)) != sizeof value;)
    if (count != -EINTR) __builtin_trap();
  return value;
}

/*
 * The JDK takes the order of Map.of and Set.of from System.nanoTime, whose last digits count the clock reads of racing
 * threads. It first asks the JVM for this seed, which is meant for repeatable builds. Any number but 0 will do.
 */
long JVM_GetRandomSeedForDumping(void) {
  return 0x5deece66d;
}

/* system.c refers to this, and a loader that binds all symbols at once, as musl's does, must find it. */
_Noreturn void run(long *) {
  __builtin_trap();
}
