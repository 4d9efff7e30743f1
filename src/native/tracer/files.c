/*
 * The times and inode numbers of files. The system's files keep theirs, because interpreters validate their caches by them.
 *
 * The state holds no times, so in the agreed world a file has the time of the program's start. Once it has changed, it has
 * the time of the moment in which the program first saw that change.
 */
#include <fcntl.h>
#include <sys/stat.h>

#include "system/system.h"
#include "tracer/world.h"

#define FILES (1 << 17)
#define FILE_PROBES 64
#define SET_TIMES 256
#define INODE_BASE (1L << 40)
#define BLOCK_BYTES 4096
#define SECTOR_BYTES 512
#define AGREED_DEVICE 1

#define TO_NS(time) ((long)((unsigned long)(time).tv_sec * SECOND_NS + (time).tv_nsec))
#define SET(time, ns) ((time).tv_sec = (ns) / SECOND_NS, (time).tv_nsec = (ns) % SECOND_NS)

struct file {
  unsigned long device, inode;
  int world, rank;
  long real_ns, agreed_ns;
};

static struct file files[FILES];
/* 1 is the simulated machine. Each program that enters the agreed world gets the next number, and so an empty table. */
static int agreed_world = 1, ranks[2];
/* The agreed time of the program's start, and the real time up to which files count as older. That is 0 during the start. */
static long entered_ns, settled_ns;
/* The latest real time that a file has shown. */
static long newest_ns;
/* Times that the program has given to files. They are agreed already. */
static long set_times[SET_TIMES];
static unsigned set_count;
static char home[PATH_BYTES];

void enter_files(struct task *task) {
  long size = SYS(getcwd, home, sizeof home - 1);
  if (size > 0) home[size - 1] = '/';
  agreed_world++;
  ranks[1] = set_count = settled_ns = 0;
  entered_ns = time_of(task);
}

/* File times advance in ticks. A change in the new moment must not get a time that the program has already seen. */
void begin_files(void) {
  if (settled_ns == 0) newest_ns = settled_ns = read_clock(CLOCK_REALTIME);
  for (int naps = 0; naps < 100 && read_clock(CLOCK_REALTIME_COARSE) <= newest_ns; naps++)
    SYS(nanosleep, &(struct timespec){.tv_nsec = 250000});
  newest_ns = 0;
}

static int is_within(const char *path, const char *folder) {
  while (*folder && *path == *folder) path++, folder++;
  return *folder == 0 || (*path == 0 && is_equal(folder, "/", 2));
}

static int is_own(const char *path) {
  return is_within(path, home) || is_within(path, "/tmp/") || is_within(path, "/var/tmp/") || is_within(path, "/dev/shm/");
}

enum verdict judge_file(struct task *task, int fd, long address) {
  static char path[PATH_BYTES];
  if (!task->number) return FOLLOW;
  path[0] = 0;
  if (address) peek_text(task, address, path, sizeof path);
  if (starts_with(path, "/proc/")) return convert_proc_path(task, address);
  return (*path == '/' ? is_own(path) : fd == AT_FDCWD || is_own(path_of(task, fd))) ? FOLLOW : PASS;
}

/* Numbers files in the order of their first use, which repeats from run to run. Returns null if there is no room. */
static struct file *find_file(struct task *task, unsigned long device, unsigned long inode) {
  int world = task->number ? agreed_world : 1;
  for (unsigned long probe = 0, hash = (inode + world) * 0x9e3779b97f4a7c15 >> 40; probe < FILE_PROBES; probe++) {
    struct file *file = &files[(hash + probe) % FILES];
    if (file->world != 1 && file->world != agreed_world) *file = (struct file){device, inode, world, ranks[world > 1]++, 0, 0};
    if (file->world == world && file->device == device && file->inode == inode) return file;
  }
  return 0;
}

void note_set_times(struct task *task, long address) {
  struct timespec times[2];
  if (peek(task, address, times, sizeof times) && times[1].tv_nsec < SECOND_NS) set_times[set_count++ % SET_TIMES] = TO_NS(times[1]);
}

static long agreed_time(struct task *task, struct file *file, long real_ns) {
  for (unsigned index = 0; index < set_count && index < SET_TIMES; index++)
    if (set_times[index] == real_ns && real_ns >= 0) return real_ns;
  if (settled_ns == 0 || real_ns <= settled_ns || !file) return entered_ns;
  if (real_ns > newest_ns && real_ns <= read_clock(CLOCK_REALTIME)) newest_ns = real_ns;
  if (file->real_ns != real_ns) file->real_ns = real_ns, file->agreed_ns = time_of(task);
  return file->agreed_ns;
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
  struct file *file = find_file(task, facts.st_dev, facts.st_ino);
  if (file) facts.st_ino = INODE_BASE + rank_of(task, file);
  if (task->number) {
    long time_ns = agreed_time(task, file, TO_NS(facts.st_mtim));
    SET(facts.st_mtim, time_ns);
    facts.st_atim = facts.st_ctim = facts.st_mtim;
    if (file) facts.st_dev = AGREED_DEVICE;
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
  struct file *file = find_file(task, device, facts.stx_ino);
  if (file) facts.stx_ino = INODE_BASE + rank_of(task, file);
  if (task->number) {
    /* Newer kernels leave the time out unless it is asked for. */
    long time_ns = facts.stx_mask & STATX_MTIME ? agreed_time(task, file, TO_NS(facts.stx_mtime)) : entered_ns;
    SET(facts.stx_mtime, time_ns);
    facts.stx_atime = facts.stx_btime = facts.stx_ctime = facts.stx_mtime;
    facts.stx_mask |= STATX_BTIME;
    if (file) facts.stx_dev_major = 0, facts.stx_dev_minor = AGREED_DEVICE;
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
