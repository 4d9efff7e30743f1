/* What the contract's process and its parent both know of an execution. They share their memory until the contract starts. */
static struct order order;
static volatile int has_started;
/* This socket pair leads from the init process to an interpreter that starts ahead. */
static int handover[2];
/* Polling this descriptor tells whether the sandbox has lost or gained a mount. */
static int mount_table = -1;

static void peek_order(struct order *next) {
  if (SYS(recvfrom, ORDERS, next, sizeof *next, MSG_PEEK) != sizeof *next) end(1);
}

/* Removing a directory on the host also removes the mount that hides it in the sandbox. */
static void check_mounts(void) {
  struct pollfd mounts = {mount_table, POLLPRI, 0};
  if (SYS(ppoll, &mounts, 1, &(struct timespec){0}) != 0) check(-ESTALE);
}
