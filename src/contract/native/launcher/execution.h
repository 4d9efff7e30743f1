/* What the contract's process and its parent both know of an execution. They share their memory until the contract starts. */
#pragma once

#include "launcher/protocol.h"

extern struct order order;
extern volatile int has_started;
/* This socket pair leads from the init process to an interpreter that starts ahead. */
extern int handover[2];
/* Polling this descriptor tells whether the sandbox has lost or gained a mount. */
extern int mount_table;

void peek_order(struct order *next);

/* Removing a directory on the host also removes the mount that hides it in the sandbox. */
void check_mounts(void);
