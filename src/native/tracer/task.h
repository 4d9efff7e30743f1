/* The traced threads, and the access to their memory and registers. */
#pragma once

#include <time.h>

#define SECOND_NS 1000000000L
#define ARGUMENTS 6
#define PATH_BYTES 4096

/* How a thread has looked at the wall clock in one moment. clock.c tells from this whether it waits for time to pass. */
struct looks {
  long moment, count, count_at_pause, pauses, since_ns, last_ns, place;
  /* The agreed time at `since_ns`. */
  long base_ns;
  int has_slept, has_worked;
};

/* A thread, and the call that it is in. */
struct task {
  long id, process;
  /* The process's number in the agreed world, from 1. It is 0 outside that world. */
  long number;
  /* A new thread may stop before its parent has told of it. It is then held. */
  int is_known, is_held;
  long call, args[ARGUMENTS], stack;
  /* A bit for each argument whose register holds a real process id in the place of the given one. */
  int converted;
  /* Bytes that are replaced for the duration of the call. */
  long replaced_at, replaced_size;
  char original[32];
  unsigned long draws;
  struct looks looks;
  struct task *next;
};

/* Finds the thread, or adds it. Returns null if there are too many. */
struct task *task_of(long id);

void forget_task(long id);

/* These two return whether all bytes were copied. */
int peek(struct task *task, long address, void *bytes, long size);
int poke(struct task *task, long address, const void *bytes, long size);

/* Reads as much of a text as fits. The text is empty if its address is wrong. */
void peek_text(struct task *task, long address, char *text, long size);

/* Gives the kernel other bytes than the program has passed, until `put_back`. Returns false if they cannot be written. */
int replace(struct task *task, long address, const void *bytes, long size);

void put_back(struct task *task);

/* Appends a text and a number, and returns the new end. */
char *append(char *to, const char *text, unsigned number);

int starts_with(const char *text, const char *start);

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

/* Answers a call at its entry, which saves the stop at its end. */
void skip_call(struct task *task, long result);
