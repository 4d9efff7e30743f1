/* Traces the contract from its init process, if the order asks for a start ahead. */
#pragma once

/* The contract's process calls this, and goes on once its init process has decided whether to trace it. */
void await_tracer(void);

/* Returns once the contract is on its way. */
void start_traced(void);
