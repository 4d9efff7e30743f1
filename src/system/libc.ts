import { createRequire } from 'node:module'
import type { Binders, CLibrary } from './libc/binding.js'
import { files } from './libc/files.js'
import { processes } from './libc/processes.js'
import { sockets } from './libc/sockets.js'
import type { BoundLibc, Libc } from './libc/types.js'

export type { BoundLibc, FileFacts, Libc, Received } from './libc/types.js'

const BINDERS: Binders = { ...sockets, ...files, ...processes }

let known: BoundLibc | undefined

/** Binds the calls once. On systems other than Linux no call is bound. */
export function loadLibc(): BoundLibc {
  known ??= process.platform === 'linux' ? bindLibc(openLibrary()) : {}
  return known
}

/** Binds each call separately, so that a missing function disables only the calls that need it. */
export function bindLibc(library: CLibrary | null): BoundLibc {
  const bound: BoundLibc = {}
  if (library === null) return bound
  for (const name of Object.keys(BINDERS) as (keyof Libc)[]) {
    try {
      Object.assign(bound, { [name]: BINDERS[name](library) })
    } catch {
      // `describeLacks` reports the consequence.
    }
  }
  return bound
}

/** Returns null if koffi is not available. */
export function openLibrary(): CLibrary | null {
  try {
    const koffi = createRequire(import.meta.url)('koffi') as typeof import('koffi')
    const library = koffi.load(null)
    return { func: library.func.bind(library), errno: () => koffi.errno(), addressOf: (bytes) => koffi.address(bytes) }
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

/** Every C library on which Node.js runs under Linux has these functions, so they have no fallback. */
export const REQUIRED = {
  calls: ['openMessageSockets', 'receive', 'openPipe', 'spawn', 'wait'],
  functions: 'socketpair, recv, poll, ioctl, pipe2, posix_spawn or waitpid',
  effect: 'no contract can be started'
} as const satisfies Use

export const HOTPOCKET = {
  calls: ['openStreamSockets', 'listReadable', 'endWriting', 'send'],
  functions: 'socketpair, poll, shutdown or sendmsg',
  effect: 'the interface hotpocket cannot be used'
} as const satisfies Use

export type RequiredCalls = Pick<Libc, (typeof REQUIRED.calls)[number]>

/** Throws an error that names what is missing. */
export function assertRequiredCalls(libc: BoundLibc): asserts libc is BoundLibc & RequiredCalls {
  if (!hasCalls(libc, ...REQUIRED.calls)) throw new Error(describeLacks(libc)[0])
}

const USES: readonly Use[] = [
  REQUIRED,
  HOTPOCKET,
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
  { calls: ['lookAt'], functions: 'statx', effect: 'users without outputs cost more time' }
]

/** Returns a sentence for each feature that the node has to do without. Most machines lack nothing. */
export function describeLacks(libc: BoundLibc): string[] {
  if (Object.keys(libc).length === 0) return [`the C library of Linux cannot be called here: ${REQUIRED.effect}`]
  const lacking = USES.filter(({ calls }) => !hasCalls(libc, ...calls))
  return lacking.map(({ functions, effect }) => `the C library of this machine lacks ${functions}: ${effect}`)
}
