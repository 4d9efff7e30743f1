/**
 * Calls the functions of the C library for which Node.js has no API, such as posix_spawn, socketpair and memfd_create,
 * through the FFI package koffi. libc/types.ts lists the calls. There is one set for Linux, and a smaller one for the
 * POSIX fallback (`isPortable`). Node.js needs glibc 2.28 or a recent musl, so the functions exist wherever it runs.
 */

import { createRequire } from 'node:module'
import type { Binders, CLibrary } from './libc/binding.ts'
import { files } from './libc/files.ts'
import { posixSockets } from './libc/posix-sockets.ts'
import { processes } from './libc/processes.ts'
import { sockets } from './libc/sockets.ts'
import type { BoundLibc, Libc } from './libc/types.ts'
import { usesLinux } from './platform.ts'

export type { BoundLibc, FileFacts, Libc, MessageSocket, Received, Resource, Sent } from './libc/types.ts'

const { adoptOrphans: _, ...posixProcesses } = processes
const LINUX_CALLS: Binders = { ...posixSockets, ...sockets, ...files, ...processes }
const PORTABLE_CALLS: Partial<Binders> = { ...posixSockets, ...posixProcesses }

const known = new Map<boolean, BoundLibc>()
let library: CLibrary | null | undefined

/** Binds the calls for Linux or for the POSIX fallback, and caches the result. */
export function loadLibc(isPortable = !usesLinux()): BoundLibc {
  return known.getOrInsertComputed(isPortable, () => bindLibc(openLibrary(), isPortable))
}

export function bindLibc(c: CLibrary | null, isPortable = false): BoundLibc {
  if (c === null) throw new Error('the C library cannot be called here, so no contract can be started')
  // On macOS, posix_spawn itself keeps the node's descriptors from the child.
  const protection = c.system === 'linux' ? { protectDescriptors: files.protectDescriptors } : {}
  const calls = Object.entries(isPortable ? { ...PORTABLE_CALLS, ...protection } : LINUX_CALLS)
  return Object.fromEntries(calls.map(([name, bind]) => [name, bind(c)])) as BoundLibc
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

export function hasCalls<Calls extends Partial<Libc>, Name extends keyof Libc>(
  libc: Calls,
  ...names: Name[]
): libc is Calls & Pick<Libc, Name> {
  return names.every((name) => libc[name] !== undefined)
}
