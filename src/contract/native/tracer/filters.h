/* The seccomp filters that stop a thread for the tracer. All other calls pass at full speed. Each returns false if it fails. */
#pragma once

/* Refuses tracing to the contract, and stops at orders. */
int confine_contract(void);

int filter_for_simulation(void);

int filter_for_agreed_world(void);

/* Writes the steps of the newest revision's filter to standard output. */
int print_filter(void);
