/*
 * Starts an interpreter ahead of its ledger, over placeholders for its descriptors. The init process follows its system calls,
 * and holds it at the first call that could depend on the ledger, load the contract's code or have an effect.
 */
#pragma once

#include "launcher/x64/tracee.h"

/* Ends the pid namespace with the interpreter in it. The next init process finds the node's order, and starts afresh. */
_Noreturn void discard(void);

/* Returns whether an interpreter can start ahead. This comes before the kernel reads the program's first line. */
int prepare_ahead(void);

/* Runs the interpreter up to the entry of the first call that must wait for the ledger. */
void run_until_held(registers *regs);

/* Every placeholder after the standard descriptors is the socket through which the real descriptors arrive. */
void replace_placeholders(const registers *held);
