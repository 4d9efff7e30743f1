import { readFileSync, renameSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { ROOT } from './bundle.ts'

/** The seed, or the full name of the test, that catches a mutant. */
export type Killer = number | string

const PATH = join(ROOT, 'test/sim/killers.json')

/** What caught each mutant last time, by the mutant's name. It is tried first, so a stale entry only costs time. */
export function readKillers(): Record<string, Killer> {
  return JSON.parse(readFileSync(PATH, 'utf8'))
}

export function writeKillers(killers: Record<string, Killer | undefined>): void {
  // Running jobs read the file meanwhile.
  writeFileSync(`${PATH}.tmp`, `${JSON.stringify(killers, null, 2)}\n`)
  renameSync(`${PATH}.tmp`, PATH)
}

/** Yields the mutant's recorded seed, and then `count` suitable seeds from `first` on. */
export function* seedsToTry(
  name: string,
  first: number,
  count: number,
  suits: (seed: number) => boolean
): Generator<number> {
  const recorded = readKillers()[name]
  if (typeof recorded === 'number') yield recorded
  for (let seed = first, left = count; left > 0; seed++) {
    if (!suits(seed)) continue
    left--
    if (seed !== recorded) yield seed
  }
}
