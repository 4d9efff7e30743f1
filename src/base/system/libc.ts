/**
 * Calls the functions of the C library for which Node.js has no API, such as posix_spawn, socketpair and memfd_create,
 * through the FFI package koffi. libc/types.ts lists the calls. There is one set for Linux, and a smaller one for the
 * POSIX fallback (`isPortable`). Most calls are optional, and `describeLacks` says what the node loses without each.
 */

import { createRequire } from 'node:module'
import type { Binders, CLibrary } from './libc/binding.js'
import { files } from './libc/files.js'
import { posixSockets } from './libc/posix-sockets.js'
import { processes } from './libc/processes.js'
import { sockets } from './libc/sockets.js'
import type { BoundLibc, Libc } from './libc/types.js'
import { usesLinux } from './platform.js'

export type { BoundLibc, Directions, FileFacts, Libc, MessageSocket, Received, Resource, Sent } from './libc/types.js'

const { adoptOrphans: _, ...posixProcesses } = processes
const LINUX_CALLS: Binders = { ...posixSockets, ...sockets, ...files, ...processes }
const PORTABLE_CALLS: Partial<Binders> = { ...posixSockets, ...posixProcesses }

const known = new Map<boolean, BoundLibc>()
let library: CLibrary | null | undefined

/** Binds the calls for Linux or for the POSIX fallback, and caches the result. */
export function loadLibc(isPortable = !usesLinux()): BoundLibc {
  const libc = known.get(isPortable) ?? bindLibc(openLibrary(), isPortable)
  known.set(isPortable, libc)
  return libc
}

/** Binds each call separately, so that a missing function disables only the calls that need it. */
export function bindLibc(c: CLibrary | null, isPortable = false): BoundLibc {
  const bound: BoundLibc = {}
  if (c === null) return bound
  // On macOS, posix_spawn itself keeps the node's descriptors from the child.
  const protection = c.system === 'linux' ? { protectDescriptors: files.protectDescriptors } : {}
  for (const [name, bind] of Object.entries(isPortable ? { ...PORTABLE_CALLS, ...protection } : LINUX_CALLS)) {
    try {
      Object.assign(bound, { [name]: bind(c) })
    } catch {
      // `describeLacks` reports the consequence.
    }
  }
  return bound
}

/** Returns null if koffi is not available, or if the constants of this system are not known. */
export function openLibrary(): CLibrary | null {
  if (library === undefined) library = loadLibrary()
  return library
}

function loadLibrary(): CLibrary | null {
  const system = process.platform
  if (system !== 'linux' && system !== 'darwin') return null
  try {
    const koffi = createRequire(import.meta.url)('koffi') as typeof import('koffi')
    const own = koffi.load(null)
    return { system, func: own.func.bind(own), errno: () => koffi.errno(), addressOf: (bytes) => koffi.address(bytes) }
  } catch {
    return null
  }
}

export function hasCalls<Name extends keyof Libc>(
  libc: BoundLibc,
  ...names: Name[]
): libc is BoundLibc & Pick<Libc, Name> {
  return names.every((name) => libc[name] !== undefined)
}

interface Use {
  calls: readonly (keyof Libc)[]
  /** The C names, for the operator's message. */
  functions: string
  /** The consequence if any of the calls is missing. */
  effect: string
}

/** Every C library on which Node.js runs has these functions, so they have no fallback. */
export const REQUIRED = {
  calls: ['openChannel', 'openPipe', 'spawn', 'wait'],
  functions: 'a function for sockets and pipes, posix_spawn or waitpid',
  effect: 'no contract can be started'
} as const satisfies Use

export const HOTPOCKET = {
  calls: ['openStreamSockets', 'listReadable', 'receive'],
  functions: 'socketpair, poll or recv',
  effect: 'the interface hotpocket cannot be used'
} as const satisfies Use

export type RequiredCalls = Pick<Libc, (typeof REQUIRED.calls)[number]>

/** Throws an error that names what is missing. */
export function assertRequiredCalls(libc: BoundLibc): asserts libc is BoundLibc & RequiredCalls {
  if (!hasCalls(libc, ...REQUIRED.calls)) throw new Error(describeLacks(libc)[0])
}

const PORTABLE_USES: readonly Use[] = [
  REQUIRED,
  HOTPOCKET,
  {
    calls: ['readHardLimit'],
    functions: 'getrlimit',
    effect: 'no contract starts if its limits exceed those of the node'
  }
]

const LINUX_USES: readonly Use[] = [
  ...PORTABLE_USES,
  {
    calls: ['createProgram', 'send'],
    functions: 'memfd_create, fcntl or sendmsg',
    effect: 'contracts start more slowly, without the launcher'
  },
  {
    calls: ['createFile', 'seal'],
    functions: 'memfd_create or fcntl',
    effect: 'a contract can write into the files that hold its inputs'
  },
  {
    calls: ['adoptOrphans', 'wait', 'waitForGroup'],
    functions: 'prctl or waitpid',
    effect: 'the node waits for no process that a contract has left behind'
  },
  {
    calls: ['protectDescriptors'],
    functions: 'fcntl',
    effect: 'a contract may inherit files that the node was started with'
  },
  {
    calls: ['readAttribute'],
    functions: 'getxattr',
    effect: 'a node that runs as root in a systemd unit makes no control group for its contract'
  },
  { calls: ['lookAt'], functions: 'statx', effect: 'users without outputs cost more time' },
  {
    calls: ['prefetch'],
    functions: 'posix_fadvise',
    effect: 'a database that is not in memory takes writes more slowly'
  }
]

/** Returns a sentence for each feature that the node has to do without. Most machines lack nothing. */
export function describeLacks(libc: BoundLibc, isPortable = false): string[] {
  if (Object.keys(libc).length === 0) return [`the C library cannot be called here: ${REQUIRED.effect}`]
  const lacking = (isPortable ? PORTABLE_USES : LINUX_USES).filter(({ calls }) => !hasCalls(libc, ...calls))
  return lacking.map(({ functions, effect }) => `the C library of this machine lacks ${functions}: ${effect}`)
}
