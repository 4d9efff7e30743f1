#include "seen-files.h"

#include <errno.h>
#include <fcntl.h>
#include <sys/stat.h>

#include "launcher/setup.h"
#include "launcher/x64/tracee.h"
#include "system/system.h"

/* This stands in for the error of a symlink that leads nowhere, as many do without the machine's /etc. */
#define DANGLING 1

struct seen_file *seen;
struct version script_version;
static int seen_count;

static int is_within(const char *path, const char *dir) {
  while (*dir && *path == *dir) path++, dir++;
  return *dir == 0 && (*path == 0 || *path == '/');
}

static int is_within_any(const char *path, char *const *dirs) {
  while (*dirs && !is_within(path, *dirs)) dirs++;
  return *dirs != 0;
}

/* Returns whether the path may lead to the contract's files or to its descriptors. */
static int is_contracts(const char *path) {
  return *path != '/' || is_within_any(path, contract_paths) || is_within(path, "/proc") || is_within(path, "/dev");
}

struct version version_of(const char *path) {
  struct stat facts;
  long error = SYS(stat, path, &facts);
  if (error == 0) return (struct version){0, facts.st_dev, facts.st_ino, facts.st_ctim};
  return (struct version){.error = SYS(lstat, path, &facts) == 0 ? DANGLING : error};
}

const struct version *remember(const char *path) {
  long size = next_string(path) - path;
  if (size > SEEN_PATH_MAX || seen_count == SEEN_MAX) return 0;
  struct timespec now;
  SYS(clock_gettime, CLOCK_REALTIME_COARSE, &now);
  struct version version = version_of(path);
  if (version.changed.tv_sec == now.tv_sec && version.changed.tv_nsec >= now.tv_nsec) return 0;
  put_text(seen[seen_count].path, path);
  seen[seen_count].version = version;
  return &seen[seen_count++].version;
}

static int read_link(const char *link, char target[SEEN_PATH_MAX]) {
  long size = SYS(readlink, link, target, SEEN_PATH_MAX);
  if (size < 0 || size == SEEN_PATH_MAX) return 0;
  target[size] = 0;
  return 1;
}

int leads_to_system(const char *link, char target[SEEN_PATH_MAX]) {
  return read_link(link, target) && !is_contracts(target);
}

int has_opened_contracts_file(unsigned fd) {
  char link[PROC_PATH_MAX], target[SEEN_PATH_MAX];
  return !read_link(descriptor_path(link, CONTRACT, fd), target) || is_within_any(target, contract_paths);
}

static int is_system_file(const char *path, const struct version *version) {
  if (is_contracts(path) || (version->device == script_version.device && version->inode == script_version.inode)) return 0;
  char link[PROC_PATH_MAX], target[SEEN_PATH_MAX];
  long file = SYS(open, path, O_PATH);
  int is_system = leads_to_system(descriptor_path(link, 1, file), target);
  SYS(close, file);
  return is_system;
}

enum sight look_at(const char *path) {
  /* These describe the machine or the process, and differ from run to run anyway. None is a directory that `..` could leave. */
  static char *const VOLATILE[] = {"/proc/self/exe", "/proc/self/maps", "/proc/self/cgroup", "/proc/meminfo", "/proc/cpuinfo",
                                   "/proc/stat", "/proc/sys/vm/overcommit_memory", "/proc/version_signature", "/dev/null",
                                   "/dev/urandom", 0};
  if (is_within_any(path, VOLATILE)) return PRESENT;
  if (is_within(path, "/proc") || is_within(path, "/dev")) return FORBIDDEN;
  const struct version *version = remember(path);
  if (version == 0) return FORBIDDEN;
  if (version->error == -ENOENT) return MISSING;
  if (version->error == DANGLING && !is_contracts(path)) return PRESENT;
  if (version->error == 0 && is_system_file(path, version)) return PRESENT;
  seen_count--;
  return FORBIDDEN;
}

int are_seen_files_unchanged(void) {
  for (int index = 0; index < seen_count; index++) {
    struct version now = version_of(seen[index].path);
    if (!is_equal((char *)&now, (char *)&seen[index].version, sizeof now)) return 0;
  }
  return 1;
}
