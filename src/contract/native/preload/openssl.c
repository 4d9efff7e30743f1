/*
 * A library that every dynamically linked program of the agreed world loads first (second revision). It gives the callers of
 * OpenSSL's random functions the bytes of getrandom(2), which the tracer answers.
 *
 * Agreed seeds are not enough for OpenSSL. It keeps a generator for each thread, and mixes the addresses of that generator and
 * of the thread into it. Under a server with a pool of threads, such as Puma, chance decides which thread takes a request,
 * and where its memory lies.
 */
#include <errno.h>

#include "system/system.h"

/* Returns 1 for success, as OpenSSL does. */
static int fill(unsigned char *bytes, unsigned long size) {
  while (size > 0) {
    long count = SYS(getrandom, bytes, size);
    if (count == -EINTR) continue;
    if (count <= 0) return 0;
    bytes += count, size -= count;
  }
  return 1;
}

int RAND_bytes(unsigned char *bytes, int size) {
  return size >= 0 && fill(bytes, size);
}

int RAND_priv_bytes(unsigned char *bytes, int size) {
  return size >= 0 && fill(bytes, size);
}

int RAND_bytes_ex(void *, unsigned char *bytes, unsigned long size, unsigned) {
  return fill(bytes, size);
}

int RAND_priv_bytes_ex(void *, unsigned char *bytes, unsigned long size, unsigned) {
  return fill(bytes, size);
}
