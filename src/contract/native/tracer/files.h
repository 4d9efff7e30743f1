/* The table of the program's files, which files.c keeps and file-changes.c updates. */
#pragma once

#include <fcntl.h>

#include "tracer/world.h"

/* O_TMPFILE includes the bit of O_DIRECTORY. */
#define CREATING_FLAGS (O_CREAT | (O_TMPFILE & ~O_DIRECTORY))

/* The wait for a tick of the real file clock. */
#define TICK_POLLS_MAX 100
#define TICK_POLL_NS 250000
#define LONGEST_TICK_NS (10 * MILLISECOND_NS)

struct file {
  unsigned long device, inode;
  /* The run of a program that the entry belongs to. Entries of earlier runs are free. */
  int world;
  /* The rest of the flags serve the second revision. This one says that the file has changed in this moment. */
  char is_changed;
  /* What this run of the program has done to the file. */
  char is_created, is_deleted, has_set_mode, has_set_time;
  long rank;
  /* `agreed_ns` stands for the real time `real_ns`. In the second revision, it stands for all real times up to that one. */
  long real_ns, agreed_ns;
  struct file *next_changed;
};

/* files.c. Each returns null if the table has no room. */

/* Finds the file, or adds it. */
struct file *find_file(struct task *task, unsigned long device, unsigned long inode, int has_name);

/* Also returns null if the program has not used the file. */
struct file *find_known_file(struct task *task, unsigned long device, unsigned long inode);

/* Gives the file a new number, and forgets any earlier file that had its inode. */
struct file *add_file(struct task *task, unsigned long device, unsigned long inode);

/* Gives the file the present time. */
void note_change(struct file *file);

/* standing-files.c. `settled_ns` is the real time up to which files count as older than the program, or 0 during its start. */

/* Begins a moment, and returns the new `settled_ns`. */
long begin_standing_files(long settled_ns);

/* @param entered_ns the agreed time of the program's start */
long date_standing_file(struct task *task, struct file *file, long real_ns, long entered_ns, long settled_ns);

void forget_set_times(void);

/* kept-times.c. All its real times have passed `clamp_time`. */

long clamp_time(long seconds, long nanoseconds);
#define CLAMPED(time) clamp_time((time).tv_sec, (time).tv_nsec)

/* @param touched_ns the real ctime. It exposes an old file whose mtime lies in the future. */
long translate_time(unsigned long device, unsigned long inode, long real_ns, long touched_ns);

void keep_set_time(unsigned long device, unsigned long inode, long real_ns);

/* These two carry out the adapter's orders, and return the call's result. */
long begin_period(struct task *task);
long exchange_kept_times(struct task *task, int is_asked);

/* Whether this entry of an open folder is the file in which the adapter stores the times. */
int is_time_record(long folder, const char *name);

/* file-changes.c */

int is_file_change(struct task *task);

enum verdict before_file_change(struct task *task);

void after_file_change(struct task *task, long result);
