/* Decides which files an interpreter may see before its ledger, and remembers them as they were. */
#pragma once

#include <time.h>

#define SEEN_MAX 512
#define SEEN_PATH_MAX 256

enum sight { FORBIDDEN, PRESENT, MISSING };

struct version {
  long error;
  unsigned long device, inode;
  struct timespec changed;
};

struct seen_file {
  char path[SEEN_PATH_MAX];
  struct version version;
};

/* Room for SEEN_MAX files, which the caller provides while an interpreter starts ahead. */
extern struct seen_file *seen;
extern struct version script_version;

struct version version_of(const char *path);

/* Returns null if a later change of the file could go unnoticed. */
const struct version *remember(const char *path);

/* Resolves a link of /proc. Returns whether it leads to a file that is not the contract's. */
int leads_to_system(const char *link, char target[SEEN_PATH_MAX]);

int has_opened_contracts_file(unsigned fd);

/* An interpreter may see the system's files, and that a file is missing. */
enum sight look_at(const char *path);

int are_seen_files_unchanged(void);
