/** Tells which release a program's adapter is from, by its last line (scripts/state-versions.mjs). */
import { existsSync } from 'node:fs'
import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { ADAPTER_FILE } from './options.ts'

const STATEMENT = /hp-p2p adapter, version (\d+\.\d+)\.\S+\s*$/
const TAIL_BYTES = 128
/** Releases 0.3 and 0.4 state no version. */
const UNSTATED = 4
const MINORS_PER_MAJOR = 1000
/** An older adapter expects other things of its node, and would give wrong answers. */
const OLDEST_SERVED = 12

/** Takes a version such as 0.12.1, and returns its number as a release. */
export function releaseOf(version: string): number {
  const [major, minor] = version.split('.')
  return MINORS_PER_MAJOR * Number(major) + Number(minor)
}

/** Returns the minor version, such as 12 for release 0.12, or null if the program in `root`/bin has no adapter. */
export async function findAdapterRelease(root: string): Promise<number | null> {
  const file = join(root, ADAPTER_FILE)
  if (!existsSync(file)) return null
  const adapter = await readFile(file)
  const [, version] = STATEMENT.exec(adapter.subarray(-TAIL_BYTES).toString()) ?? []
  return version === undefined ? UNSTATED : releaseOf(version)
}

export const isOutdatedAdapter = (release: number | null): boolean => release !== null && release < OLDEST_SERVED

/** Returns why a node serves no users through the program in `root`/bin, or null. Users see this text. */
export async function checkAdapter(root: string): Promise<string | null> {
  if (!isOutdatedAdapter(await findAdapterRelease(root))) return null
  return `the program's adapter is older than release 0.${OLDEST_SERVED}: the operators must deploy its project again`
}
