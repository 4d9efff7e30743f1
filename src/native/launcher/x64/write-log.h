/*
 * Logs where a contract writes in the state's large files. docs/development/storage.md explains why no change is missed.
 *
 * The init process performs these writes in the contract's stead, so no thread can move a write after it was logged. The
 * kernel tells the node if any other process has written. Only the changes that the kernel keeps quiet about must all be
 * noticed here.
 *
 * Every call stops the contract. A seccomp filter would spare most stops, but the tracer could then never leave.
 */
#pragma once

void open_write_log(void);
