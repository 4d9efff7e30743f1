/* The traced threads, and the access to their memory and registers. */
#pragma once

#include <time.h>

#define MICROSECOND_NS 1000L
#define MILLISECOND_NS 1000000L
#define SECOND_NS 1000000000L
#define TO_NS(time) ((long)((unsigned long)(time).tv_sec * SECOND_NS + (time).tv_nsec))
#define ARGUMENTS 6
#define PATH_BYTES 4096
#define REPLACED_BYTES_MAX 256

/* How a thread has looked at the wall clock in one moment. standing-clock.c guesses from this whether it waits. */
struct looks {
  long moment, count, count_at_pause, pauses, since_ns, last_ns, place;
  /* The agreed time at `since_ns`. */
  long base_ns;
  int has_slept, has_worked;
};

/* What a thread has done in one epoch that moves a logical clock once it adds up. See logical-clock.c. */
struct credit {
  long epoch, monotonic_reads, wall_naps_ns, monotonic_naps_ns;
};

/* A thread's wait with a timeout. See waits.c. */
struct timer {
  /* On the logical monotonic clock. */
  long deadline_ns;
  /* The real time at which the wait has lasted as long as the thread has asked for. */
  long real_due_ns;
  /* The thread is in the call, and the tracer has yet to wake it. */
  int is_set;
  /* The kernel will repeat the call after a pause, and the deadline stays. */
  int is_interrupted;
};

/* A thread, and the call that it is in. */
struct task {
  long id, process;
  /* The process's number in the agreed world, from 1. It is 0 outside that world. */
  long number;
  /* A new thread may stop before its parent has told of it. It is then held. */
  int is_known, is_held;
  /* Counts the threads in the order in which the tracer has met them. */
  long birth;
  long call, args[ARGUMENTS], stack;
  /* A bit for each argument whose register holds another value than the program has passed, and the same for the call. */
  int converted, is_redirected;
  /* Bytes that are replaced for the duration of the call. */
  long replaced_at, replaced_size;
  char original[REPLACED_BYTES_MAX];
  unsigned long draws;
  struct looks looks;
  struct credit credit;
  /* The last moment in which it has spun on the monotonic clock. */
  long spins_in;
  struct timer timer;
  /* The real times at which its last nap ends, and up to which its poll for a child is held back. The second may be 0. */
  long nap_ends_ns, poll_held_until_ns;
  /* It is the monitor of Go's scheduler. See waits.c. */
  int is_monitor;
  /* Job control has stopped it. */
  int is_stopped;
  /* It has kept the program busy for a whole timeout, and is no longer waited for. */
  int is_restless;
  /* The file that the call is about to delete, and whether it has opened a stand-in for a file of the machine. */
  struct file *doomed;
  int has_stand_in;
  struct task *next;
};

/* Finds the thread, or adds it. Returns null if there are too many. */
struct task *task_of(long id);

void forget_task(long id);

/* Returns the thread after this one, or with null the first, among those in the agreed world. Null follows the last. */
struct task *next_in_world(struct task *task);

/* These two return whether all bytes were copied. */
int peek(struct task *task, long address, void *bytes, long size);
int poke(struct task *task, long address, const void *bytes, long size);

/* Reads as much of a text as fits. The text is empty if its address is wrong. */
void peek_text(struct task *task, long address, char *text, long size);

/* Reads a timespec, or with a unit of 1,000 a timeval. Returns -1 if the kernel would refuse it. */
long peek_length(struct task *task, long address, long unit_ns);

/* Gives the kernel other bytes than the program has passed, until `put_back`. Returns false if they cannot be written. */
int replace(struct task *task, long address, const void *bytes, long size);

void put_back(struct task *task);

/* These three change a call until `restore_call`. The caller must therefore follow the call to its end. */
void change_argument(struct task *task, int index, long value);
void change_call(struct task *task, long number);
/* Makes an argument point to these bytes, which go below the thread's stack. Returns false if there is no room. */
int lend(struct task *task, int index, const void *bytes, long size);

void restore_call(struct task *task);

/* Answers a call at its entry, which saves the stop at its end. */
void skip_call(struct task *task, long result);

/* Appends a text, and returns the new end. */
char *append_text(char *to, const char *text);

/* Appends a text and a number, and returns the new end. */
char *append(char *to, const char *text, unsigned number);

int starts_with(const char *text, const char *start);

/* Returns the place just after the first `part` in the text, or null. */
const char *find_after(const char *text, const char *part);

long parse_number(const char *text);

/* Returns /proc/ID/FOLDER/FD, until the next call. */
const char *proc_path(struct task *task, const char *folder, long fd);

/* Returns the path of an open file, until the next call. It is empty if there is none. */
const char *path_of(struct task *task, long fd);

long read_clock(int clock);

/* The folder of each architecture has the rest. */

void set_argument(struct task *task, int index, long value);

/* At the end of a call, gives a register the argument that it had before `set_argument`. */
void restore_argument(struct task *task, int index);

void set_result(struct task *task, long value);

void set_call(struct task *task, long number);
