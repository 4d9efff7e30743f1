/** Tells which release a program's adapter is from, by its last line (scripts/state-versions.mjs). */
import { existsSync } from 'node:fs'
import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { ADAPTER_FILE } from './options.ts'

const STATEMENT = /hp-p2p adapter, version (\d+)\.(\d+)\.\S+\s*$/
const TAIL_BYTES = 128
/** Releases 0.3 and 0.4 state no version. */
const UNSTATED = 4
const MINORS_PER_MAJOR = 1000
/** An older adapter expects other things of its node, and would give wrong answers. */
const OLDEST_SERVED = 12

/** Returns the minor version, such as 12 for release 0.12, or null if the program in `root`/bin has no adapter. */
export async function findAdapterRelease(root: string): Promise<number | null> {
  const file = join(root, ADAPTER_FILE)
  if (!existsSync(file)) return null
  const adapter = await readFile(file)
  const [, major, minor] = STATEMENT.exec(adapter.subarray(-TAIL_BYTES).toString()) ?? []
  return minor === undefined ? UNSTATED : MINORS_PER_MAJOR * Number(major) + Number(minor)
}

export const isOutdatedAdapter = (release: number | null): boolean => release !== null && release < OLDEST_SERVED

/** Returns why a node serves no users through the program in `root`/bin, or null. Users see this text. */
export async function checkAdapter(root: string): Promise<string | null> {
  if (!isOutdatedAdapter(await findAdapterRelease(root))) return null
  return `the program's adapter is older than release 0.${OLDEST_SERVED}: the operators must deploy its project again`
}
