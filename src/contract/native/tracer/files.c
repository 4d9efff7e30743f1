/*
 * Rewrites what stat(2) tells of the program's files. The system's files are left alone, because interpreters validate their
 * caches by them.
 *
 * The state holds no times, no inode numbers, and of a mode only the owner's bits. The real ones differ between nodes, so:
 *
 * - Files are numbered in the order of their first use. A table maps real inode numbers to those. Some file systems give a
 *   deleted file's number to a new one, so the second revision watches creations and deletions (file-changes.c).
 * - A file has the time of the program's start. Once it has changed, it has the time at which the program first saw that.
 * - In the second revision, a file has no rights for group and others, unless this run of the program has set its mode.
 *
 * Real file times advance in ticks of some milliseconds, so whether two writes get the same one is chance. The second revision
 * never asks that. A file changes at most once in a moment, and the tracer lets a tick pass between two moments.
 * The first revision's times are in standing-files.c, and the fourth's in kept-times.c.
 */
#include "files.h"

#include <fcntl.h>
#include <linux/magic.h>
#include <sys/stat.h>
#include <sys/statfs.h>

#include "system/system.h"
#include "tracer/machine.h"
#include "tracer/time.h"

#define FILES (1 << 17)
#define FILE_PROBES 64
#define INODE_BASE (1L << 40)
#define BLOCK_BYTES 4096
#define SECTOR_BYTES 512
#define AGREED_DEVICE 1
/* Each moment skips to a rank that follows from its time. Threads that race for numbers thus upset only their own moment. */
#define RANKS_PER_MS 4096

#define SET(time, ns) ((time).tv_sec = (ns) / SECOND_NS, (time).tv_nsec = (ns) % SECOND_NS)

static struct file files[FILES];
/* 1 is the simulated machine. Each program that enters the agreed world gets the next number, and so an empty table. */
static int agreed_world = 1;
static long ranks[2];
/* The agreed time of the program's start, and the real time up to which files count as older. That is 0 during the start. */
static long entered_ns, settled_ns;
/* The files that have changed in this moment. */
static struct file *changed;
static char home[PATH_BYTES];
static unsigned owner, group;

void enter_files(struct task *task) {
  long size = SYS(getcwd, home, sizeof home - 1);
  if (size > 0) home[size - 1] = '/';
  owner = SYS(getuid), group = SYS(getgid);
  agreed_world++;
  ranks[1] = settled_ns = 0;
  forget_set_times();
  changed = 0;
  entered_ns = time_of(task);
}

/* Touches a file of the tracer's own, and returns the time that it gets. Since Linux 6.13, doing so twice forces a tick. */
static long read_file_clock(void) {
  static long probe = -1;
  struct stat facts;
  if (probe < 0) probe = SYS(openat, AT_FDCWD, "/tmp", O_TMPFILE | O_WRONLY, 0600);
  if (SYS(fchmod, probe, 0600) < 0 || SYS(fstat, probe, &facts) < 0) return read_clock(CLOCK_REALTIME_COARSE);
  return TO_NS(facts.st_ctim);
}

/* Whether a change of the state could still get this real time, or an earlier one. ZFS, unlike /tmp, stamps files by the last tick. */
static int is_state_behind(long now_ns) {
  static long probe;
  static enum { UNKNOWN, NO_OWN_CLOCK, OWN_CLOCK } kind;
  struct statfs disk;
  struct stat facts;
  if (kind == UNKNOWN) {
    kind = NO_OWN_CLOCK;
    if (SYS(faccessat, AT_FDCWD, "state", W_OK) < 0 || SYS(statfs, "state", &disk) < 0) return 0;
    unsigned type = disk.f_type;
    if (type == EXT4_SUPER_MAGIC || type == XFS_SUPER_MAGIC || type == BTRFS_SUPER_MAGIC || type == TMPFS_MAGIC) return 0;
    kind = OWN_CLOCK;
    probe = SYS(openat, AT_FDCWD, "state", O_TMPFILE | O_WRONLY, 0600);
  }
  if (kind == NO_OWN_CLOCK) return 0;
  if (SYS(fchmod, probe, 0600) < 0 || SYS(fstat, probe, &facts) < 0) return read_clock(CLOCK_REALTIME_COARSE) - LONGEST_TICK_NS <= now_ns;
  return TO_NS(facts.st_ctim) <= now_ns;
}

/* Returns a real time that no change so far has exceeded, and that all later changes will. */
static long await_tick(void) {
  long now_ns = read_clock(CLOCK_REALTIME);
  for (int polls = 0; polls < TICK_POLLS_MAX && (read_file_clock() <= now_ns || is_state_behind(now_ns)); polls++)
    if (polls > 0) SYS(nanosleep, &(struct timespec){.tv_nsec = TICK_POLL_NS});
  return now_ns;
}

static void close_changes(void) {
  long rank = (wall_time() - entered_ns) / MILLISECOND_NS * RANKS_PER_MS;
  if (ranks[1] < rank) ranks[1] = rank;
  if (revision >= KEPT_TIMES || (settled_ns && !changed)) return;
  long boundary_ns = await_tick();
  if (!settled_ns) settled_ns = boundary_ns;
  for (; changed; changed = changed->next_changed) changed->is_changed = 0, changed->real_ns = boundary_ns;
}

/* A change in the new moment must not get a real time that the program has already seen. */
void begin_files(void) {
  if (revision >= WATCHED_FILES) close_changes();
  else settled_ns = begin_standing_files(settled_ns);
}

static int is_within(const char *path, const char *folder) {
  while (*folder && *path == *folder) path++, folder++;
  return *folder == 0 || (*path == 0 && is_equal(folder, "/", 2));
}

static int is_own(const char *path) {
  /* Every process opens a stand-in as it starts. If those took numbers, the two ends of a pipeline would race for them. */
  if (starts_with(path, STAND_IN_PREFIX)) return 0;
  return is_within(path, home) || is_within(path, "/tmp/") || is_within(path, "/var/tmp/") || is_within(path, "/dev/shm/");
}

static const char *peek_path(struct task *task, long address) {
  static char path[PATH_BYTES];
  path[0] = 0;
  if (address) peek_text(task, address, path, sizeof path);
  return path;
}

static int is_own_at(struct task *task, int fd, const char *path) {
  return *path == '/' ? is_own(path) : fd == AT_FDCWD || is_own(path_of(task, fd));
}

int is_own_file(struct task *task, int fd, long address) {
  return is_own_at(task, fd, peek_path(task, address));
}

enum verdict judge_file(struct task *task, int fd, long address) {
  /* An adapter that keeps times needs the real ones, also on a simulated machine. */
  if (!task->number) return revision >= KEPT_TIMES ? PASS : FOLLOW;
  const char *path = peek_path(task, address);
  if (starts_with(path, "/proc/")) return convert_proc_path(task, address);
  return is_own_at(task, fd, path) ? FOLLOW : PASS;
}

static int world_of(struct task *task) {
  return task->number ? agreed_world : 1;
}

static int is_free(struct file *file) {
  return file->world != 1 && file->world != agreed_world;
}

/* Returns the file's entry, or else one that it may take, or null if there is no room. */
static struct file *find_entry(int world, unsigned long device, unsigned long inode) {
  struct file *spare = 0;
  for (unsigned long probe = 0, hash = (inode + world) * 0x9e3779b97f4a7c15 >> 40; probe < FILE_PROBES; probe++) {
    struct file *file = &files[(hash + probe) % FILES];
    if (is_free(file) || (file->world == world && file->device == device && file->inode == inode)) return file;
    if (file->is_deleted && !file->is_changed && world > 1) spare = file;
  }
  return spare;
}

struct file *find_known_file(struct task *task, unsigned long device, unsigned long inode) {
  struct file *file = find_entry(world_of(task), device, inode);
  return file && !is_free(file) && file->device == device && file->inode == inode ? file : 0;
}

struct file *add_file(struct task *task, unsigned long device, unsigned long inode) {
  int world = world_of(task);
  struct file *file = find_entry(world, device, inode);
  if (!file) return 0;
  /* The entry of a deleted file may still be in the list of changed files. */
  int is_listed = !is_free(file) && file->is_changed;
  *file = (struct file){device, inode, world, .rank = ranks[world > 1]++, .is_changed = is_listed, .next_changed = file->next_changed};
  if (IS_LOGICAL(task)) file->agreed_ns = entered_ns;
  return file;
}

struct file *find_file(struct task *task, unsigned long device, unsigned long inode, int has_name) {
  struct file *file = find_known_file(task, device, inode);
  /* A deleted file keeps its number while it is open. One that has a name again is another file. */
  return file && !(file->is_deleted && has_name) ? file : add_file(task, device, inode);
}

long agreed_inode(struct task *task, unsigned long device, unsigned long inode) {
  struct file *file = find_file(task, device, inode, 1);
  return file ? INODE_BASE + file->rank : 1;
}

void note_change(struct file *file) {
  if (revision >= KEPT_TIMES) return;
  file->agreed_ns = wall_time_without_reads();
  file->has_set_time = 0;
  if (file->is_changed) return;
  file->is_changed = 1;
  file->next_changed = changed;
  changed = file;
}

/* @param touched_ns the real ctime. It exposes an old file whose mtime lies in the future. */
static long date_file(struct file *file, long real_ns, long touched_ns) {
  if (!file) return entered_ns;
  long known_ns = file->real_ns > settled_ns ? file->real_ns : settled_ns;
  int is_newer = settled_ns && !file->is_changed && real_ns > known_ns && touched_ns > known_ns;
  if (file->has_set_time ? real_ns != file->agreed_ns : is_newer) note_change(file);
  return file->agreed_ns;
}

static unsigned agreed_mode(struct file *file, unsigned mode) {
  return (file && file->has_set_mode) || !(S_ISREG(mode) || S_ISDIR(mode)) ? mode : mode & (S_IFMT | S_IRWXU);
}

/* The state holds no hard links. */
static unsigned agreed_links(struct file *file, unsigned links) {
  return (file && file->is_created) || links == 0 ? links : 1;
}

static long agreed_time(struct task *task, struct file *file, long real_ns, long touched_ns) {
  if (revision >= WATCHED_FILES) return date_file(file, real_ns, touched_ns);
  return date_standing_file(task, file, real_ns, entered_ns, settled_ns);
}

/* The other variant of a simulated machine counts down. */
static long rank_of(struct task *task, struct file *file) {
  return !task->number && settings.file_variant ? -100000 - file->rank : file->rank;
}

#define IS_RECENT(time) ((time).tv_sec >= settings.files_since_s)
#define SIMULATE(time) \
  if (file && IS_RECENT(time)) (time).tv_sec = settings.files_since_s + rank_of(task, file), (time).tv_nsec = 0
#define SECTORS(size) (((size) + BLOCK_BYTES - 1) / BLOCK_BYTES * (BLOCK_BYTES / SECTOR_BYTES))

void rewrite_stat(struct task *task, long address) {
  static struct stat facts;
  if (!peek(task, address, &facts, sizeof facts) || (!task->number && !IS_RECENT(facts.st_ctim))) return;
  struct file *file = find_file(task, facts.st_dev, facts.st_ino, facts.st_nlink > 0);
  unsigned long inode = facts.st_ino;
  if (file) facts.st_ino = INODE_BASE + rank_of(task, file);
  if (task->number) {
    long time_ns = revision >= KEPT_TIMES ? translate_time(facts.st_dev, inode, CLAMPED(facts.st_mtim), CLAMPED(facts.st_ctim))
                                          : agreed_time(task, file, TO_NS(facts.st_mtim), TO_NS(facts.st_ctim));
    SET(facts.st_mtim, time_ns);
    facts.st_atim = facts.st_ctim = facts.st_mtim;
    if (file) facts.st_dev = AGREED_DEVICE;
    if (revision >= WATCHED_FILES) {
      facts.st_mode = agreed_mode(file, facts.st_mode);
      facts.st_nlink = agreed_links(file, facts.st_nlink);
      facts.st_uid = owner, facts.st_gid = group;
    }
    /* These depend on the file system. One link says that a folder does not count its subfolders. */
    if (S_ISDIR(facts.st_mode)) facts.st_size = BLOCK_BYTES, facts.st_nlink = 1;
    facts.st_blksize = BLOCK_BYTES;
    facts.st_blocks = SECTORS(facts.st_size);
  } else {
    SIMULATE(facts.st_atim);
    SIMULATE(facts.st_mtim);
    SIMULATE(facts.st_ctim);
  }
  poke(task, address, &facts, sizeof facts);
}

void rewrite_statx(struct task *task, long address) {
  static struct statx facts;
  if (!peek(task, address, &facts, sizeof facts) || (!task->number && !IS_RECENT(facts.stx_ctime))) return;
  /* This is how stat(2) encodes a device. */
  unsigned long minor = facts.stx_dev_minor, device = (minor & 0xff) | facts.stx_dev_major << 8 | (minor & ~0xffUL) << 12;
  struct file *file = find_file(task, device, facts.stx_ino, facts.stx_nlink > 0);
  unsigned long inode = facts.stx_ino;
  if (file) facts.stx_ino = INODE_BASE + rank_of(task, file);
  if (task->number) {
    /* Newer kernels leave the time out unless it is asked for. */
    long time_ns = entered_ns;
    if (facts.stx_mask & STATX_MTIME)
      time_ns = revision >= KEPT_TIMES ? translate_time(device, inode, CLAMPED(facts.stx_mtime), CLAMPED(facts.stx_ctime))
                                       : agreed_time(task, file, TO_NS(facts.stx_mtime), TO_NS(facts.stx_ctime));
    SET(facts.stx_mtime, time_ns);
    facts.stx_atime = facts.stx_btime = facts.stx_ctime = facts.stx_mtime;
    facts.stx_mask |= STATX_BTIME;
    if (file) facts.stx_dev_major = 0, facts.stx_dev_minor = AGREED_DEVICE;
    if (revision >= WATCHED_FILES) {
      facts.stx_mode = agreed_mode(file, facts.stx_mode);
      facts.stx_nlink = agreed_links(file, facts.stx_nlink);
      facts.stx_uid = owner, facts.stx_gid = group;
      /* Which further fields there are depends on the kernel and the file system. */
      facts.stx_mask = STATX_BASIC_STATS | STATX_BTIME;
      facts.stx_attributes = facts.stx_attributes_mask = 0;
      for (char *byte = (char *)(&facts.stx_dev_minor + 1); byte < (char *)(&facts + 1); byte++) *byte = 0;
    }
    if (S_ISDIR(facts.stx_mode)) facts.stx_size = BLOCK_BYTES, facts.stx_nlink = 1;
    facts.stx_blksize = BLOCK_BYTES;
    facts.stx_blocks = SECTORS(facts.stx_size);
  } else {
    SIMULATE(facts.stx_atime);
    SIMULATE(facts.stx_btime);
    SIMULATE(facts.stx_mtime);
    SIMULATE(facts.stx_ctime);
  }
  poke(task, address, &facts, sizeof facts);
}
