/** Constants from the C headers of Linux and macOS. A test compares them with the machine's own headers. */

/** These have the same value on Linux and macOS. */
export const POSIX = {
  AF_UNIX: 1,
  SOCK_STREAM: 1,
  SOCK_DGRAM: 2,
  SHUT_RD: 0,
  SHUT_WR: 1,
  POLLIN: 0x1,
  F_SETFD: 2,
  FD_CLOEXEC: 1,
  POSIX_SPAWN_SETSIGDEF: 0x04,
  POSIX_SPAWN_SETSIGMASK: 0x08,
  WNOHANG: 1,
  LOCK_SH: 1,
  LOCK_EX: 2,
  LOCK_NB: 4,
  RLIMIT_CPU: 0,
  RLIMIT_FSIZE: 1,
  RLIMIT_DATA: 2
} as const

/** These hold on every architecture that Node.js runs on. */
export const LINUX = {
  SOL_SOCKET: 1,
  SO_SNDBUF: 7,
  SO_RCVBUF: 8,
  MSG_DONTWAIT: 0x40,
  F_DUPFD_CLOEXEC: 1030,
  POSIX_SPAWN_SETSID: 0x80,
  RLIMIT_NPROC: 6,
  RLIMIT_NOFILE: 7
}

export const DARWIN = {
  SOL_SOCKET: 0xffff,
  SO_SNDBUF: 0x1001,
  SO_RCVBUF: 0x1002,
  MSG_DONTWAIT: 0x80,
  F_DUPFD_CLOEXEC: 67,
  POSIX_SPAWN_SETSID: 0x400,
  /** The child gets only the descriptors that the file actions name. */
  POSIX_SPAWN_CLOEXEC_DEFAULT: 0x4000,
  RLIMIT_NPROC: 7,
  RLIMIT_NOFILE: 8
}

export const CONSTANTS = { linux: LINUX, darwin: DARWIN }

export type SystemName = keyof typeof CONSTANTS
