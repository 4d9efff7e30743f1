/** Tells which release a program's adapter is from, by its last lines (scripts/state-versions.mjs). */
import { readFile } from 'node:fs/promises'

const STATEMENT = /hp-p2p adapter, version (\d+)\.(\d+)\.\S+\s*$/
const DEFAULTS = /^\/\/! defaults of release (\d+)$/m
const TAIL_BYTES = 128
/** Releases 0.3 and 0.4 state no version, and no option tells them apart. */
const UNSTATED = 4
const MINORS_PER_MAJOR = 1000

/** Returns the minor version: 9 for release 0.9. A build between two releases counts as the one whose defaults it has. */
export async function findAdapterRelease(file: string): Promise<number> {
  const tail = (await readFile(file)).subarray(-TAIL_BYTES).toString()
  const [, major, minor] = STATEMENT.exec(tail) ?? []
  const stated = minor === undefined ? UNSTATED : MINORS_PER_MAJOR * Number(major) + Number(minor)
  return Math.max(stated, Number(DEFAULTS.exec(tail)?.[1] ?? 0))
}
