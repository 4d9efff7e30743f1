/* What the traced system calls return in a world. */
#pragma once

#include <time.h>

/* The settings, in the order of the command line. src/audit/check/world.ts explains them. */
struct world {
  long clock_ns, frozen_ns, seed, spare_pids, host, reverses_entries, moves_addresses, processors;
  long files_since_s, file_variant;
};

/* A thread, and the call that it is in. */
struct task {
  long id, call, args[5], deadline_at;
  unsigned long random;
  struct timespec deadline;
};

extern struct world world;
/* The program's first process, and the real time of its start. */
extern long first_id, started_ns;

/* Each thread has a random stream of its own, so that scheduling does not decide who gets which bytes. */
struct task *task_of(long id);

int peek(struct task *task, long address, void *bytes, long size);

void poke(struct task *task, long address, void *bytes, long size);

long real_ns(void);

/* The generator is SplitMix64. */
void write_random(struct task *task, long address, long size);

/* Returns whether `after_call` must see the end of this call. */
int before_call(struct task *task);

void after_call(struct task *task, long result);
