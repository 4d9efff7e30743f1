/*
 * Runs a command, and reports whether it tries to write to a read-only folder. The exit code does not tell that, because a
 * program may ignore the error. The stdio adapter uses this for a read that can reach the agreed state beside its copy
 * (src/adapters/stdio/reader.ts). Needs Linux 5.9.
 *
 *   write-guard note|off FOLDER REPORT MEMORY_KIB CPU_SECONDS PROGRAM [ARGUMENT...]
 *
 * Each attempt appends a byte to the file REPORT, and the command runs on. If the folder has a record of agreed times, a look
 * at a file's time by its name counts too, because the real times are wrong.
 * It also sets the limits that are not 0, and searches PATH. That saves the shell, whose start costs as much as the guard.
 * With `off`, it does nothing else, and works on any Linux.
 *
 * A seccomp filter passes the calls that may write to this process (seccomp_unotify(2)), and all others run at full speed.
 * This is no security boundary: the read-only mount is.
 */
#include <errno.h>
#include <fcntl.h>
#include <linux/filter.h>
#include <linux/ioctl.h>
#include <linux/seccomp.h>
#include <poll.h>
#include <sched.h>
#include <signal.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/wait.h>

#include "system/system.h"

#define CANNOT_EXECUTE 127
#define PATH_BYTES 4096
#define LISTENER 3
#define NONE -1
#define WRITING (O_WRONLY | O_RDWR | O_CREAT | O_TRUNC)
#define SQLITE_HEADER "SQLite format 3"
#define SQLITE_OPEN (O_RDWR | O_NOFOLLOW | O_CLOEXEC)
#define SYS_FCHMODAT2 452
#define RECORD "/.hp-times"

enum kind { CHANGES_FILE, CHANGES_NAME, MAKES_FOLDER, OPENS, LOCKS, BINDS, TELLS_TIME };

/*
 * `fd` and `path` are indexes of arguments. With a `mask`, the call counts only if its flags have one of those bits, or for
 * TELLS_TIME none. Nearly every program calls fstat(2) for a file's size, so that does not count.
 */
static const struct rule { short call; signed char kind, fd, path; short mask; } RULES[] = {
    {SYS_openat, OPENS, 0, 1, WRITING},        {SYS_fcntl, LOCKS, 0, NONE, F_SETLK & F_OFD_SETLK},
    {SYS_faccessat, CHANGES_FILE, 0, 1, W_OK}, {SYS_faccessat2, CHANGES_FILE, 0, 1, W_OK},
    {SYS_mkdirat, MAKES_FOLDER, 0, 1, 0},      {SYS_mknodat, CHANGES_NAME, 0, 1, 0},
    {SYS_unlinkat, CHANGES_NAME, 0, 1, 0},     {SYS_symlinkat, CHANGES_NAME, 1, 2, 0},
    {SYS_renameat, CHANGES_NAME, 0, 1, 0},     {SYS_renameat, CHANGES_NAME, 2, 3, 0},
    {SYS_renameat2, CHANGES_NAME, 0, 1, 0},    {SYS_renameat2, CHANGES_NAME, 2, 3, 0},
    {SYS_linkat, CHANGES_NAME, 2, 3, 0},       {SYS_truncate, CHANGES_FILE, NONE, 0, 0},
    {SYS_fchmodat, CHANGES_FILE, 0, 1, 0},     {SYS_FCHMODAT2, CHANGES_FILE, 0, 1, 0},
    {SYS_fchmod, CHANGES_FILE, 0, NONE, 0},    {SYS_fchownat, CHANGES_FILE, 0, 1, 0},
    {SYS_utimensat, CHANGES_FILE, 0, 1, 0},    {SYS_bind, BINDS, NONE, 1, 0},
    {SYS_statx, TELLS_TIME, 0, 1, AT_EMPTY_PATH}, {SYS_newfstatat, TELLS_TIME, 0, 1, AT_EMPTY_PATH},
#ifdef __x86_64__
    {SYS_stat, TELLS_TIME, NONE, 0, 0},        {SYS_lstat, TELLS_TIME, NONE, 0, 0},
    {SYS_open, OPENS, NONE, 0, WRITING},       {SYS_creat, CHANGES_FILE, NONE, 0, 0},
    {SYS_access, CHANGES_FILE, NONE, 0, W_OK}, {SYS_mkdir, MAKES_FOLDER, NONE, 0, 0},
    {SYS_unlink, CHANGES_NAME, NONE, 0, 0},    {SYS_rmdir, CHANGES_NAME, NONE, 0, 0},
    {SYS_rename, CHANGES_NAME, NONE, 0, 0},    {SYS_rename, CHANGES_NAME, NONE, 1, 0},
    {SYS_link, CHANGES_NAME, NONE, 1, 0},      {SYS_symlink, CHANGES_NAME, NONE, 1, 0},
    {SYS_chmod, CHANGES_FILE, NONE, 0, 0},     {SYS_chown, CHANGES_FILE, NONE, 0, 0},
    {SYS_mknod, CHANGES_NAME, NONE, 0, 0},
#endif
};
enum { RULE_COUNT = sizeof RULES / sizeof *RULES };

enum verdict { HARMLESS, UNKNOWN, WRITES, SEES_TIME };

static const char *guarded;
static long report;
static int watches_times;
static struct seccomp_notif asked;
static struct seccomp_notif_resp answer;

static int flags_index(const struct rule *rule) {
  return (rule->path == NONE ? rule->fd : rule->path) + (rule->call == SYS_newfstatat ? 2 : 1);
}

/* Returns the listener. The sandbox's own filter has refused the calls of other architectures. */
static long install_filter(void) {
  static struct sock_filter code[5 * RULE_COUNT + 2];
  struct sock_filter *next = code;
#define EMIT(operation, value, skipped_if_false) *next++ = (struct sock_filter){operation, 0, skipped_if_false, value}
  EMIT(BPF_LD | BPF_W | BPF_ABS, __builtin_offsetof(struct seccomp_data, nr), 0);
  for (const struct rule *rule = RULES; rule < RULES + RULE_COUNT; rule++) {
    if (rule->kind == TELLS_TIME && !watches_times) continue;
    EMIT(BPF_JMP | BPF_JEQ, rule->call, rule->mask ? 4 : 1);
    if (rule->mask) {
      EMIT(BPF_LD | BPF_W | BPF_ABS, __builtin_offsetof(struct seccomp_data, args[flags_index(rule)]), 0);
      EMIT(BPF_JMP | BPF_JSET, rule->mask, 1);
      if (rule->kind == TELLS_TIME) next[-1].jt = 1, next[-1].jf = 0;
    }
    EMIT(BPF_RET, SECCOMP_RET_USER_NOTIF, 0);
    if (rule->mask) EMIT(BPF_RET, SECCOMP_RET_ALLOW, 0);
  }
  EMIT(BPF_RET, SECCOMP_RET_ALLOW, 0);
  struct sock_fprog filter = {next - code, code};
  /* Since Linux 5.19, this flag keeps signals from interrupting a call that is being judged. */
  long flags = SECCOMP_FILTER_FLAG_NEW_LISTENER;
  long listener = SYS(seccomp, SECCOMP_SET_MODE_FILTER, flags | SECCOMP_FILTER_FLAG_WAIT_KILLABLE_RECV, &filter);
  return listener == -EINVAL ? SYS(seccomp, SECCOMP_SET_MODE_FILTER, flags, &filter) : listener;
}

static char *put_text(char *to, const char *text) {
  while ((*to = *text++)) to++;
  return to;
}

static char *put_number(char *to, unsigned number) {
  return put_text(number < 10 ? to : put_number(to, number / 10), (char[]){'0' + number % 10, 0});
}

static char *put_caller(char *to, const char *entry) {
  return put_text(put_number(put_text(to, "/proc/"), asked.pid), entry);
}

/* Reads the caller's memory up to its first unmapped page. */
static int peek(long address, void *to, long size) {
  char path[32];
  put_caller(path, "/mem");
  long memory = SYS(openat, AT_FDCWD, path, O_RDONLY), count = SYS(pread64, memory, to, size, address);
  SYS(close, memory);
  return count > 0;
}

static int exists(const char *path, int flags) {
  return SYS(faccessat2, AT_FDCWD, path, F_OK, flags) == 0;
}

/* Judges a path by where it really lies, or else its nearest parent that exists. It may shorten the path. */
static enum verdict judge_place(char *path, int follows) {
  static char real[PATH_BYTES + 1];
  long fd;
  for (; (fd = SYS(openat, AT_FDCWD, path, follows ? O_PATH : O_PATH | O_NOFOLLOW)) < 0; follows = 1) {
    /* A link whose target is missing may lead anywhere. */
    if (fd != -ENOENT || exists(path, AT_SYMLINK_NOFOLLOW)) return UNKNOWN;
    char *slash = path;
    for (char *at = path; *at; at++)
      if (*at == '/') slash = at;
    if (slash == path) return HARMLESS;
    *slash = 0;
  }
  char link[32];
  put_number(put_text(link, "/proc/self/fd/"), fd);
  long size = SYS(readlinkat, AT_FDCWD, link, real, PATH_BYTES), at = 0;
  SYS(close, fd);
  if (size < 0) return UNKNOWN;
  real[size] = 0;
  while (guarded[at] && guarded[at] == real[at]) at++;
  return !guarded[at] && (!real[at] || real[at] == '/') ? WRITES : HARMLESS;
}

/* Returns a descriptor if the file is an SQLite database. */
static long open_database(const char *path, int flags) {
  char header[sizeof SQLITE_HEADER] = "";
  long fd = SYS(openat, AT_FDCWD, path, O_RDONLY | flags);
  SYS(pread64, fd, header, sizeof header, 0);
  if (is_equal(header, SQLITE_HEADER, sizeof header)) return fd;
  SYS(close, fd);
  return NONE;
}

/* Shells and SQLite look at the folders of each path, and SQLite at its database, without caring for their times. */
static enum verdict judge_look(char *path) {
  struct stat facts;
  if (SYS(newfstatat, AT_FDCWD, path, &facts, 0) < 0) return HARMLESS;
  if (!S_ISREG(facts.st_mode) || judge_place(path, 1) == HARMLESS) return HARMLESS;
  return SYS(close, open_database(path, 0)) == 0 ? HARMLESS : SEES_TIME;
}

/*
 * SQLite opens a database for writing even for a query. If that failed, it would refuse later writes without any system
 * call. So it gets a read-only descriptor, and a write shows when it asks for its lock.
 */
static int lend_database(const char *path, int flags) {
  if ((flags & (SQLITE_OPEN | O_TRUNC | O_APPEND | O_EXCL)) != SQLITE_OPEN) return 0;
  long fd = open_database(path, O_NOFOLLOW), lent = -1;
  struct seccomp_notif_addfd added = {.id = asked.id, .srcfd = fd, .newfd_flags = O_CLOEXEC};
  if (fd != NONE) lent = SYS(ioctl, LISTENER, SECCOMP_IOCTL_NOTIF_ADDFD, &added);
  SYS(close, fd);
  if (lent >= 0) answer.flags = 0, answer.val = lent;
  return lent >= 0;
}

static enum verdict judge_call(const struct rule *rule) {
  static char name[PATH_BYTES + 1], path[PATH_BYTES + 64];
  const __u64 *args = asked.data.args;
  int fd = rule->fd == NONE ? AT_FDCWD : (int)args[rule->fd], flags = args[flags_index(rule)];
  long address = rule->path == NONE ? 0 : args[rule->path];
  /* A lock and a socket's address both begin with their type. */
  short type;
  if (rule->kind == LOCKS) {
    if (flags != F_SETLK && flags != F_SETLKW && flags != F_OFD_SETLK && flags != F_OFD_SETLKW) return HARMLESS;
    if (!peek(args[2], &type, sizeof type)) return UNKNOWN;
    if (type != F_WRLCK) return HARMLESS;
  } else if (rule->kind == BINDS) {
    if (!peek(address, &type, sizeof type)) return UNKNOWN;
    if (type != AF_UNIX) return HARMLESS;
    address += sizeof type;
  }
  *name = 0;
  if (address && !peek(address, name, PATH_BYTES)) return UNKNOWN;
  if (rule->kind == BINDS && !*name) return HARMLESS;
  char *rest = *name == '/' ? path : fd == AT_FDCWD ? put_caller(path, "/cwd") : put_number(put_caller(path, "/fd/"), fd);
  /* These two would name the guard's own descriptors. */
  if (is_equal(name, "/dev/fd/", 8)) put_caller(path, name + sizeof "/dev" - 1);
  else if (is_equal(name, "/proc/self/", 11)) put_caller(path, name + sizeof "/proc/self" - 1);
  else if (*name) put_text(put_text(rest, "/"), name);
  if (rule->kind == TELLS_TIME) return judge_look(path);
  if (rule->kind == MAKES_FOLDER && exists(path, 0)) return HARMLESS;
  enum verdict verdict = judge_place(path, rule->kind != CHANGES_NAME);
  return verdict == WRITES && rule->kind == OPENS && lend_database(path, flags) ? HARMLESS : verdict;
}

static void act_on(enum verdict verdict) {
  if (verdict == HARMLESS || verdict == UNKNOWN) return;
  if (SYS(write, report, "w", 1) != 1) SYS(kill, 0, SIGKILL);
}

/* Serves calls until the process `pidfd` ends. Returns 0 if no process has the filter any more. */
static int serve(int pidfd, int timeout_is_zero) {
  for (;;) {
    struct pollfd events[] = {{LISTENER, POLLIN, 0}, {pidfd, POLLIN, 0}};
    if (SYS(ppoll, events, 2, timeout_is_zero ? &(struct timespec){0} : 0) == -EINTR) continue;
    if (!(events[0].revents & POLLIN)) return !events[0].revents;
    asked = (struct seccomp_notif){0};
    if (SYS(ioctl, LISTENER, SECCOMP_IOCTL_NOTIF_RECV, &asked) < 0) continue;
    answer = (struct seccomp_notif_resp){.id = asked.id, .flags = SECCOMP_USER_NOTIF_FLAG_CONTINUE};
    for (const struct rule *rule = RULES; rule < RULES + RULE_COUNT; rule++)
      if (rule->call == asked.data.nr) act_on(judge_call(rule));
    SYS(ioctl, LISTENER, SECCOMP_IOCTL_NOTIF_SEND, &answer);
  }
}

static void set_limit(int resource, const char *digits, long unit) {
  long value = 0;
  while (*digits) value = 10 * value + unit * (*digits++ - '0');
  if (value) SYS(prlimit64, 0, resource, (&(struct rlimit){value, value}));
}

/* It overwrites the four words before `command`. */
_Noreturn static void execute(char **command, char **environment) {
  static char path[2 * PATH_BYTES + 2];
  const char *folders = "", *at = *command;
  for (char **variable = environment; *variable; variable++)
    if (is_equal(*variable, "PATH=", 5)) folders = *variable + 5;
  while (*at && *at != '/' && at - *command < PATH_BYTES) at++;
  if (*at) SYS(execve, *command, command, environment);
  for (long error = -ENOENT; !*at && *folders && error == -ENOENT; folders += *folders == ':') {
    char *to = path;
    while (*folders && *folders != ':' && to - path < PATH_BYTES) *to++ = *folders++;
    put_text(put_text(to, "/"), *command);
    error = SYS(execve, path, command, environment);
  }
  /* A shell runs a script that has no #! line, and explains every failure. */
  static char *const SHELL[] = {"/bin/sh", "-c", "exec \"$@\"", "sh"};
  SYS(execve, *SHELL, __builtin_memcpy(command - 4, SHELL, sizeof SHELL), environment);
  end(CANNOT_EXECUTE);
}

_Noreturn void run(long *stack) {
  char **words = (char **)(stack + 2), **environment = (char **)(stack + stack[0] + 2);
  if (stack[0] < 7) end(CANNOT_EXECUTE);
  set_limit(RLIMIT_DATA, words[3], 1024);
  set_limit(RLIMIT_CPU, words[4], 1);
  if (*words[0] == 'o') execute(words + 5, environment);
  guarded = words[1];
  static char record[PATH_BYTES + sizeof RECORD];
  put_text(put_text(record, guarded), RECORD);
  watches_times = exists(record, 0);
  /* The listener gets the lowest free descriptor, so the report and the pidfd must find that one taken. */
  SYS(dup3, 0, LISTENER, O_CLOEXEC);
  report = SYS(openat, AT_FDCWD, words[2], O_WRONLY | O_APPEND | O_CLOEXEC);
  int pidfd, status;
  /* The child shares our descriptors until it executes the program, which is how we get the listener. */
  long child = SYS(clone, CLONE_FILES | CLONE_VFORK | CLONE_PIDFD | SIGCHLD, 0, &pidfd);
  if (child == 0) {
    SYS(close, LISTENER);
    if (install_filter() != LISTENER) act_on(WRITES);
    execute(words + 5, environment);
  }
  if (child < 0) end(CANNOT_EXECUTE);
  /* A signal to the program's group is not meant for the guard. */
  SYS(rt_sigprocmask, SIG_SETMASK, &(long){~0L}, 0, sizeof(long));
  /* Since Linux 6.6, the guard can run on the processor of the caller, which waits for it anyway. */
  SYS(ioctl, LISTENER, SECCOMP_IOCTL_NOTIF_SET_FLAGS, SECCOMP_USER_NOTIF_FD_SYNC_WAKE_UP);
  serve(pidfd, 0);
  SYS(wait4, child, &status);
  /* The adapter waits for our exit, so a child serves the processes that the program has left behind. */
  if (serve(NONE, 1) && SYS(clone, SIGCHLD) == 0) {
    for (int fd = 0; fd < LISTENER; fd++) SYS(close, fd);
    end(serve(NONE, 0));
  }
  if (WIFSIGNALED(status)) {
    SYS(kill, SYS(getpid), WTERMSIG(status));
    SYS(rt_sigprocmask, SIG_UNBLOCK, &(long){1L << (WTERMSIG(status) - 1)}, 0, sizeof(long));
  }
  end(WIFEXITED(status) ? WEXITSTATUS(status) : 128 + WTERMSIG(status));
}
