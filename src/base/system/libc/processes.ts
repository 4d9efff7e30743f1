/**
 * Binds posix_spawn, waitpid and related calls, with which the node starts a contract in its own session, with exactly
 * the given descriptors, and reaps it. types.ts documents each call.
 */

import { orElse } from '../../util/thrown.ts'
import { type Binders, bindFcntl, type CLibrary, systemError } from './binding.ts'
import { CONSTANTS, DARWIN, POSIX } from './constants.ts'

const { POSIX_SPAWN_SETSIGDEF, POSIX_SPAWN_SETSIGMASK, WNOHANG } = POSIX
/** Only Linux has this option of prctl(2). */
const PR_SET_CHILD_SUBREAPER = 36
/** More than posix_spawn's two structures and a signal set take with any C library. */
const SPAWN_STRUCT_BYTES = 1024
/** The mode bits that the contract's files do not get unless it says otherwise. */
const UMASK = 0o022

/** Starting processes and waiting for them. */
export const processes: Pick<Binders, 'spawn' | 'adoptOrphans' | 'wait' | 'waitForGroup' | 'readHardLimit'> = {
  readHardLimit: (c) => {
    // A limit has 64 bits everywhere, except in the plain function of a 32-bit glibc.
    const bind = (name: string) => c.func(`int ${name}(int resource, _Out_ uint8_t *limits)`)
    const getrlimit = orElse(() => bind('getrlimit64'), null) ?? bind('getrlimit')
    const resources = { ...POSIX, ...CONSTANTS[c.system] }
    return (resource) => {
      const limits = Buffer.alloc(16)
      return getrlimit(resources[resource], limits) === 0 ? Number(limits.readBigUInt64LE(8)) : Number.POSITIVE_INFINITY
    }
  },

  adoptOrphans: (c) => {
    const prctl = c.func('int prctl(int option, unsigned long a, unsigned long b, unsigned long c, unsigned long d)')
    return (isOn) => void prctl(PR_SET_CHILD_SUBREAPER, isOn ? 1 : 0, 0, 0, 0)
  },

  wait: (c) => {
    const waitpid = bindWaitpid(c)
    return (pid) => {
      const status = [0]
      return waitpid(pid, status, WNOHANG) === pid ? (status[0] as number) : null
    }
  },

  waitForGroup: (c) => {
    const waitpid = bindWaitpid(c)
    return (group) => {
      while (waitpid(-group, [0], WNOHANG) > 0);
    }
  },

  spawn: (c) => {
    const initActions = c.func('int posix_spawn_file_actions_init(void *actions)')
    const addDup2 = c.func('int posix_spawn_file_actions_adddup2(void *actions, int fd, int newfd)')
    const destroyActions = c.func('int posix_spawn_file_actions_destroy(void *actions)')
    const initAttributes = c.func('int posix_spawnattr_init(void *attributes)')
    const setFlags = c.func('int posix_spawnattr_setflags(void *attributes, short flags)')
    const setDefaults = c.func('int posix_spawnattr_setsigdefault(void *attributes, void *set)')
    const setMask = c.func('int posix_spawnattr_setsigmask(void *attributes, void *set)')
    const destroyAttributes = c.func('int posix_spawnattr_destroy(void *attributes)')
    const fillSignals = c.func('int sigfillset(void *set)')
    const emptySignals = c.func('int sigemptyset(void *set)')
    const posixSpawn = c.func(
      'int posix_spawn(_Out_ int *pid, const char *path, void *actions, void *attributes, const char **argv, const char **envp)'
    )
    const fcntl = bindFcntl(c)
    const close = c.func('int close(int fd)')
    const umask = c.func('unsigned short umask(unsigned int mask)')
    // glibc has it since 2.29, and macOS since 10.15.
    const addChdir = orElse(
      () => c.func('int posix_spawn_file_actions_addchdir_np(void *actions, const char *path)'),
      null
    )

    const { F_DUPFD_CLOEXEC, POSIX_SPAWN_SETSID } = CONSTANTS[c.system]
    const closeOthers = c.system === 'darwin' ? DARWIN.POSIX_SPAWN_CLOEXEC_DEFAULT : 0
    const flags = POSIX_SPAWN_SETSID | POSIX_SPAWN_SETSIGDEF | POSIX_SPAWN_SETSIGMASK | closeOthers

    const allSignals = Buffer.alloc(SPAWN_STRUCT_BYTES)
    fillSignals(allSignals)
    const noSignals = Buffer.alloc(SPAWN_STRUCT_BYTES)
    emptySignals(noSignals)

    const check = (error: number): void => {
      if (error !== 0) throw systemError('posix_spawn', error)
    }

    return (file, args, env, dir, stdio) => {
      const actions = Buffer.alloc(SPAWN_STRUCT_BYTES)
      const attributes = Buffer.alloc(SPAWN_STRUCT_BYTES)
      // A source descriptor within the child's range would be overwritten before it is duplicated.
      const moved = new Map<number, number>()
      check(initActions(actions))
      check(initAttributes(attributes))
      try {
        for (const fd of stdio) {
          if (fd >= stdio.length || moved.has(fd)) continue
          const copy = fcntl(fd, F_DUPFD_CLOEXEC, stdio.length)
          if (copy < 0) check(c.errno())
          moved.set(fd, copy)
        }
        for (const [index, fd] of stdio.entries()) check(addDup2(actions, moved.get(fd) ?? fd, index))
        if (addChdir !== null) check(addChdir(actions, dir))
        check(setFlags(attributes, flags))
        check(setDefaults(attributes, allSignals))
        check(setMask(attributes, noSignals))
        const command = addChdir === null ? enterDir(dir, file, args) : [file, ...args]
        const pid = [0]
        const environment = Object.entries(env).map(([name, value]) => `${name}=${value}`)
        // A child gets its umask only by inheritance. The node's threads notice the brief change only if their umask
        // differs.
        const mask = umask(UMASK)
        try {
          check(posixSpawn(pid, command[0], actions, attributes, [...command, null], [...environment, null]))
        } finally {
          if (mask !== UMASK) umask(mask)
        }
        return pid[0] as number
      } finally {
        for (const copy of moved.values()) close(copy)
        destroyActions(actions)
        destroyAttributes(attributes)
      }
    }
  }
}

const bindWaitpid = (c: CLibrary) => c.func('int waitpid(int pid, _Out_ int *status, int options)')

/** Where posix_spawn cannot change the directory, a shell does so and then executes the program. */
const enterDir = (dir: string, file: string, args: string[]): string[] => [
  '/bin/sh',
  ...['-c', 'cd "$0" && exec "$@"', dir, file, ...args]
]
