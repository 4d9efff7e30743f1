/** Tells how old a program's adapter is. Its last line names its release (scripts/state-versions.mjs). */
import { existsSync } from 'node:fs'
import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { MAY_DEFER } from './http/message.ts'
import { ADAPTER_FILE } from './options.ts'

const STATEMENT = /hp-p2p adapter, version (\d+)\.(\d+)\.\S+\s*$/
const TAIL_BYTES = 128
/** An older adapter expects other things of its node, and would give wrong answers. */
const OLDEST_SERVED = 12

/** `old` is any before release 0.13. One of that release stops a server after each ledger, and today's lets it stay. */
export type Generation = 'old' | 'stopping' | 'staying'

async function readAdapter(root: string): Promise<Buffer | null> {
  const file = join(root, ADAPTER_FILE)
  return existsSync(file) ? await readFile(file) : null
}

/** An adapter that names no release is the oldest. */
function isBefore(adapter: Buffer, minor: number): boolean {
  const [, ownMajor = '0', ownMinor = '0'] = STATEMENT.exec(adapter.subarray(-TAIL_BYTES).toString()) ?? []
  return Number(ownMajor) === 0 && Number(ownMinor) < minor
}

/** A build between two releases has the number of the first, so its code tells the last two apart. */
export async function findGeneration(root: string): Promise<Generation> {
  const adapter = await readAdapter(root)
  if (adapter === null || isBefore(adapter, 13)) return 'old'
  return adapter.includes(MAY_DEFER) ? 'staying' : 'stopping'
}

/** Returns why a node serves no users through the program in `root`/bin, or null. Users see this text. */
export async function checkAdapter(root: string): Promise<string | null> {
  const adapter = await readAdapter(root)
  if (adapter === null || !isBefore(adapter, OLDEST_SERVED)) return null
  return `the program's adapter is older than release 0.${OLDEST_SERVED}: the operators must deploy its project again`
}
