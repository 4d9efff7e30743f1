/** Tells which release a program's adapter is from, by the version in its last line (scripts/state-versions.mjs). */
import { readFile } from 'node:fs/promises'

const STATEMENT = /hp-p2p adapter, version (\d+)\.(\d+)\.\S+\s*$/
const TAIL_BYTES = 128
/** Releases 0.3 and 0.4 state no version, and no option tells them apart. */
const UNSTATED = 4
const MINORS_PER_MAJOR = 1000

/** Returns the minor version: 9 for release 0.9. */
export async function findAdapterRelease(file: string): Promise<number> {
  const tail = (await readFile(file)).subarray(-TAIL_BYTES).toString()
  const [, major, minor] = STATEMENT.exec(tail) ?? []
  return minor === undefined ? UNSTATED : MINORS_PER_MAJOR * Number(major) + Number(minor)
}
