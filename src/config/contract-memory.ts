import type { RawConfig } from './keys.ts'

const MIB = 1024 * 1024
/** The memory that a node needs for a few hundred users. */
const NODE_BYTES = 256 * MIB
/** Node.js starts with 48 MiB and needs 96 for a little work; Python, Go and shells need less. */
const LEAST_BYTES = 128 * MIB

/** A node may keep two programs for each concurrent read, and eight on Node.js would fill a smaller machine. */
const SMALL_MACHINE = { bytes: 900e6, reads: 2 }

/** The second form is a script with a shebang line. Adapters run on Node.js too. */
const ON_NODE = /(^|\/)node$|\.[cm]?js$/

/** The default of `concurrentreads` on a machine with `totalBytes`. Other programs are small, or end after each read. */
export function fitReads({ concurrentreads, binary, binargs, binsettings }: RawConfig, totalBytes: number): number {
  const isLarge = binsettings.includes('resident=true') && [binary, binargs[0]].some((word) => ON_NODE.test(word ?? ''))
  return isLarge && totalBytes < SMALL_MACHINE.bytes ? SMALL_MACHINE.reads : concurrentreads
}

/** The default of `pubmaxallbuffers`. A few dozen stalled downloads of computed files fill all of it. */
export function fitBuffers({ pubmaxallbuffers }: RawConfig, totalBytes: number): number {
  return Math.min(pubmaxallbuffers, Math.floor(totalBytes / 8))
}

export interface MemoryShare {
  /** The value of `contractmemory`, or its default for this machine. */
  memoryBytes: number
  /** What the operator should know, or null. */
  warning: string | null
}

/**
 * Chooses the contract's memory limit on a machine with `totalBytes`. A value in hp.cfg is used as it is. The default
 * leaves room for the node and for the sandbox's /tmp, which is held in memory.
 *
 * @param isSet hp.cfg has the key
 */
export function shareMemory(
  { contractmemory, sandboxtmpbytes }: { contractmemory: number; sandboxtmpbytes: number },
  isSet: boolean,
  totalBytes: number
): MemoryShare {
  const left = Math.floor(totalBytes - NODE_BYTES - sandboxtmpbytes)
  const memoryBytes = isSet ? contractmemory : Math.min(contractmemory, Math.max(left, LEAST_BYTES))
  if (memoryBytes <= left) return { memoryBytes, warning: null }
  const inMib = (bytes: number) => `${Math.floor(bytes / MIB)} MiB`
  const needs = `${inMib(memoryBytes)} for the contract, ${inMib(sandboxtmpbytes)} for its /tmp and ${inMib(NODE_BYTES)} for the node`
  const advice = left < LEAST_BYTES ? 'give it more' : `set contractmemory to ${left} or less, or give it more`
  return {
    memoryBytes,
    warning: `the machine or container has ${inMib(totalBytes)} of memory, too little for ${needs}: ${advice}`
  }
}
