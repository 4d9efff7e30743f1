/**
 * The part of `hp-p2p check` that detects data which an adapted web server keeps only in memory. All nodes restart the
 * server together, so such data does not make them diverge, but it is lost at each restart.
 *
 * The test runs the ledgers with and without a restart before each, and compares the responses word by word. A restart
 * also reseeds the random generators, which is harmless. So a differing word counts only if it stays the same in
 * further runs that change the seed and the time, but do not restart.
 */
import { compareResults } from '../../compare/compare.js'
import { blake3Hex } from '../../crypto/index.js'
import type { ScratchRun } from '../scratch-node.js'
import type { Leak } from './attribute.js'
import type { Lab } from './lab.js'
import type { Step } from './scenario.js'
import { FIRST_WORLD, SEEDS, type World } from './world.js'

/** A day, an hour, five minutes and a second. The steps then still lie within one minute, so no restart by the clock splits them. */
const LATER_MS = 90_301_001
const SEPARATORS = /[^\w.+/=-]+/

const wordsOf = ({ outcome }: ScratchRun): string[] =>
  outcome.outputs.flatMap(({ content }) => Buffer.from(content).toString('latin1').split(SEPARATORS))

/** Lists the word positions at which two answers differ. Where their numbers of words differ, only the first position is certain. */
function differingPositions(a: string[], b: string[]): { places: number[]; isShifted: boolean } {
  const places = [...(a.length > b.length ? a : b).keys()].filter((place) => a[place] !== b[place])
  const isShifted = a.length !== b.length
  return { places: isShifted ? places.slice(0, 1) : places, isShifted }
}

async function runAll(lab: Lab, world: World, steps: Step[]): Promise<ScratchRun[]> {
  const all: ScratchRun[] = []
  for await (const { runs } of lab.run([world], steps)) all.push(...runs)
  return all
}

/** Gives the steps other random bytes, and the server another time of its start, which its files show. */
function vary(steps: Step[], round: number): Step[] {
  return steps.map((step) => ({
    ...step,
    secret: blake3Hex(Buffer.from(`${step.secret} ${round}`)),
    timeMs: step.timeMs + round * LATER_MS
  }))
}

/** Returns the first ledger with an answer that a restart changes, in a place that other random bytes leave alone. */
export async function findServerMemory(lab: Lab, steps: Step[]): Promise<{ index: number; leak: Leak } | null> {
  const kept = await runAll(lab, FIRST_WORLD, steps)
  const restarted = await runAll(lab, { ...FIRST_WORLD, isCold: true }, steps)
  const usual = kept.map(wordsOf)
  let suspects = restarted.map((run, index) => differingPositions(usual[index] ?? [], wordsOf(run)).places)
  // A choice among few values may come out the same by chance.
  for (let round = 1; round <= SEEDS && suspects.flat().length > 0; round++) {
    const varied = await runAll(lab, FIRST_WORLD, vary(steps, round))
    suspects = suspects.map((list, index) => {
      const { places, isShifted } = differingPositions(usual[index] ?? [], wordsOf(varied[index] as ScratchRun))
      return list.filter((place) => (isShifted ? place < (places[0] ?? 0) : !places.includes(place)))
    })
  }
  const index = suspects.findIndex((list) => list.length > 0)
  if (index < 0) return null
  const found = await compareResults((kept[index] as ScratchRun).result, (restarted[index] as ScratchRun).result)
  const differences = found.differences.map((difference) => ({ ...difference, looksLike: null }))
  return { index, leak: { ...found, differences, cause: 'memory' } }
}
