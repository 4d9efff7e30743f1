#include "namespaces.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <linux/limits.h>
#include <linux/capability.h>
#include <net/if.h>
#include <sched.h>
#include <sys/ioctl.h>
#include <sys/mount.h>
#include <sys/prctl.h>
#include <sys/stat.h>

#include "launcher/protocol.h"
#include "system/system.h"

#define PROC_FLAGS (MS_NOSUID | MS_NODEV | MS_NOEXEC)
#define TMP "/tmp/"
#define COUNTERS_MAX 16384

void forbid_user_namespaces(void) {
  check(SYS(mount, "proc", "/proc", "proc", PROC_FLAGS));
  long limit = check(SYS(openat, AT_FDCWD, "/proc/sys/user/max_user_namespaces", O_WRONLY));
  check(SYS(write, limit, "0", 1));
  SYS(close, limit);
  check(SYS(umount2, "/proc", MNT_DETACH));
}

void empty_bounding_set(void) {
  for (int capability = 0; SYS(prctl, PR_CAPBSET_READ, capability) >= 0; capability++) {
    check(SYS(prctl, PR_CAPBSET_DROP, capability));
  }
}

void drop_capabilities(void) {
  struct __user_cap_header_struct header = {_LINUX_CAPABILITY_VERSION_3, 0};
  struct __user_cap_data_struct none[2] = {0};
  check(SYS(capset, &header, none));
}

static void copy_link(const char *link, const char *copy) {
  static char target[PATH_MAX];
  target[check(SYS(readlinkat, AT_FDCWD, link, target, sizeof target - 1))] = 0;
  check(SYS(symlinkat, target, AT_FDCWD, copy));
}

/*
 * Moves the mounts below the covered /tmp, which is the working directory, to the same places in the new /tmp. The contract
 * directory may be one of them. The covered /tmp holds nothing but mount points, symlinks and their parents.
 *
 * `path` names a directory in the new /tmp, and has `length` bytes including a final slash.
 */
static void move_mounts(char *path, long length) {
  const char *covered = path + sizeof TMP - 1;
  long dir = check(SYS(openat, AT_FDCWD, *covered ? covered : ".", O_RDONLY | O_DIRECTORY));
  char entries[512] __attribute__((aligned(8)));
  for (long size; (size = check(SYS(getdents64, dir, entries, sizeof entries))) > 0;) {
    for (long offset = 0; offset < size;) {
      struct dirent64 *entry = (struct dirent64 *)(entries + offset);
      offset += entry->d_reclen;
      if (is_equal(entry->d_name, ".", 2) || is_equal(entry->d_name, "..", 3)) continue;
      if (length + NAME_MAX + 2 > PATH_MAX) check(-ENAMETOOLONG);
      long last = length;
      for (const char *name = entry->d_name; (path[last] = *name); name++) last++;
      if (entry->d_type == DT_LNK) {
        copy_link(covered, path);
        continue;
      }
      int is_dir = entry->d_type == DT_DIR;
      check(is_dir ? SYS(mkdirat, AT_FDCWD, path, 0755) : SYS(mknodat, AT_FDCWD, path, S_IFREG | 0444));
      long moved = SYS(mount, covered, path, 0, MS_MOVE);
      if (is_dir && moved == -EINVAL) {
        path[last++] = '/';
        path[last] = 0;
        move_mounts(path, last);
      } else check(moved);
    }
  }
  SYS(close, dir);
}

void mount_fresh(const char *tmp_options) {
  char path[PATH_MAX];
  for (unsigned index = 0; index < sizeof TMP; index++) path[index] = TMP[index];
  check(SYS(mount, "proc", "/proc", "proc", PROC_FLAGS | MS_RDONLY));
  check(SYS(chdir, TMP));
  check(SYS(mount, "tmpfs", TMP, "tmpfs", MS_NOSUID | MS_NODEV, tmp_options));
  move_mounts(path, sizeof TMP - 1);
  check(SYS(chdir, "/"));
}

long read_file(const char *path, char *text, long room) {
  long file = SYS(openat, AT_FDCWD, path, O_RDONLY);
  if (file == -ENOENT) return 0;
  check(file);
  long size = 0;
  for (long count; size < room && (count = check(SYS(read, file, text + size, room - size))) > 0;) size += count;
  SYS(close, file);
  return size;
}

struct counters {
  long size;
  char text[COUNTERS_MAX];
};

static struct counters unused_network;

/* These files show every packet, every attempt to send without a route, and the flow labels, which outlive their sockets. */
static void read_counters(struct counters *counters) {
  static const char *const FILES[] = {"/proc/1/net/dev", "/proc/1/net/snmp", "/proc/1/net/snmp6", "/proc/1/net/ip6_flowlabel"};
  counters->size = 0;
  for (unsigned index = 0; index < sizeof FILES / sizeof *FILES; index++) {
    counters->size += read_file(FILES[index], counters->text + counters->size, COUNTERS_MAX - counters->size);
  }
}

void note_unused_network(void) {
  read_counters(&unused_network);
}

static int is_network_unused(void) {
  static const char NO_SOCKETS[] = "sockets: used 0\n";
  static struct counters now;
  long size = sizeof NO_SOCKETS - 1;
  if (read_file("/proc/1/net/sockstat", now.text, size) != size || !is_equal(now.text, NO_SOCKETS, size)) return 0;
  read_counters(&now);
  return now.size < COUNTERS_MAX && now.size == unused_network.size && is_equal(now.text, unused_network.text, now.size);
}

void renew_network(void) {
  static const struct ifreq LOOPBACK_UP = {.ifr_name = "lo", .ifr_flags = IFF_UP};
  if (is_network_unused()) return;
  check(SYS(unshare, CLONE_NEWNET));
  long any_socket = check(SYS(socket, AF_UNIX, SOCK_DGRAM));
  check(SYS(ioctl, any_socket, SIOCSIFFLAGS, &LOOPBACK_UP));
  SYS(close, any_socket);
  note_unused_network();
}
