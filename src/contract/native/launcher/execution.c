#include "execution.h"

#include <errno.h>
#include <poll.h>
#include <sys/socket.h>
#include <time.h>

#include "system/system.h"

struct order order;
volatile int has_started;
int handover[2];
int mount_table = -1;

void peek_order(struct order *next) {
  if (SYS(recvfrom, ORDERS, next, sizeof *next, MSG_PEEK) != sizeof *next) end(1);
}

void check_mounts(void) {
  struct pollfd mounts = {mount_table, POLLPRI, 0};
  if (SYS(ppoll, &mounts, 1, &(struct timespec){0}) != 0) check(-ESTALE);
}
