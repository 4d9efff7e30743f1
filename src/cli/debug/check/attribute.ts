/**
 * Finds out why a contract gave different results in `hp-p2p check`. A leak is a property of the environment, such as
 * the clock, that has reached the contract's outputs or state.
 *
 * The check's two worlds differ in everything, so this file runs controlled experiments. Each trial repeats the ledgers
 * with one property changed. If the result changes too, that property is a cause. A control trial changes nothing, and
 * so reveals the differences that come from races, which must not be blamed on a property.
 */
import { type Cause, type Comparison, compareResults, type Difference } from '../../../storage/compare/index.ts'
import type { ScratchRun } from '../scratch-node.ts'
import { isWebServer, type Lab } from './lab.ts'
import type { Step } from './scenario.ts'
import { FIRST_WORLD, SECOND_WORLD, SEEDS, VARIATIONS, type World } from './world.ts'

/**
 * The baseline of all trials. Its clock is frozen, but resumes after 10 s so that a contract that waits for a deadline
 * still exits.
 */
const STILL_WORLD: World = { ...FIRST_WORLD, frozenMs: 10_000 }
/** Differences this close count as the same leak, because two random values may share a few leading bytes. */
const SAME_PLACE_BYTES = 3

export interface Leak extends Comparison {
  /** Null if the cause could not be isolated. */
  cause: Cause | null
}

type Variation = (typeof VARIATIONS)[number]

/** Runs the ledgers with one change, and returns the last results without and with it. */
type Trial = (change: Partial<World>) => Promise<[ScratchRun, ScratchRun]>

/**
 * @param steps the ledgers up to the first that differed
 * @param found how that ledger differed when everything was changed
 */
export async function findLeaks(lab: Lab, steps: Step[], found: Comparison, usesPartyLine: boolean): Promise<Leak[]> {
  lab.progress.begin(`ledger ${steps.at(-1)?.seq} differs: changing one thing at a time to find the cause`)
  const trial = usesPartyLine ? pairedTrial(lab, steps) : await soloTrial(lab, steps)
  // Without the tracer and the sandbox, more than timing differs between two runs in one world.
  const residual = lab.hasTracer && lab.sandbox?.active === true ? 'timing' : null
  const control = await compare(await trial({}))
  const unsteady = [...control.differences]
  const leaks = nameLeaks(usesPartyLine ? guessPaired(lab, control) : residual, control)
  const exposed = new Set<Cause>()
  const variations = VARIATIONS.filter(([cause]) => cause !== 'memory' || !isWebServer(lab.subject))
  for (const [cause, change] of await findSuspects(trial, unsteady, variations)) {
    if (exposed.has(cause)) continue
    const runs = await trial(change)
    const { differences, more } = await compare(runs)
    const known = leaks.flatMap((leak) => leak.differences)
    const fresh = differences.filter((one) => !isAmong(one, unsteady) && !isAmong(one, known, SAME_PLACE_BYTES))
    if (fresh.length === 0) continue
    exposed.add(cause)
    // A race can strike in any trial, so a cause must give its result twice. Addresses are new each time.
    if (cause !== 'address' && !usesPartyLine) {
      unsteady.push(...(await compare([runs[1], (await trial(change))[1]])).differences)
    }
    leaks.push(
      ...nameLeaks(cause, { differences: fresh.filter((one) => !isAmong(one, unsteady)), more }),
      ...nameLeaks(residual, { differences: fresh.filter((one) => isAmong(one, unsteady)), more: 0 })
    )
  }
  return leaks.length > 0 ? leaks : [{ ...found, cause: null }]
}

/** Tries the variations in groups first, which clears most of them in a few runs. */
async function findSuspects(trial: Trial, unsteady: Difference[], all: Variation[]): Promise<Variation[]> {
  const isSuspect: boolean[] = []
  for (let group = 0; group < SEEDS; group++) {
    // The seeds come first in the list, so each group gets one of them.
    const changes = all.filter((_, index) => index % SEEDS === group).map(([, change]) => change)
    const { differences } = await compare(await trial(Object.assign({}, ...changes)))
    isSuspect.push(differences.some((one) => !isAmong(one, unsteady)))
  }
  return all.filter((_, index) => isSuspect[index % SEEDS])
}

/** Maps take their order from random bytes, so only the values tell these two causes apart. */
function nameLeaks(found: Cause | null, { differences, more }: Comparison): Leak[] {
  const causes = differences.map(({ looksLike }) =>
    found === 'random' && looksLike === 'map-order' ? looksLike : found
  )
  // A guess from the values helps only where no trial has isolated the cause.
  const isIsolated = found !== null && found !== 'timing'
  const shown = isIsolated ? differences.map((difference) => ({ ...difference, looksLike: null })) : differences
  return [...new Set(causes)].map((cause, rank) => ({
    cause,
    differences: shown.filter((_, index) => causes[index] === cause),
    more: rank === 0 ? more : 0
  }))
}

/** Runs follow each other in one directory, so that not even the path or the key differs. */
async function soloTrial(lab: Lab, steps: Step[]): Promise<Trial> {
  const lastRunIn = async (world: World) => (await lastRuns(lab, [world], steps))[0] as ScratchRun
  const baseline = await lastRunIn(STILL_WORLD)
  return async (change) => [baseline, await lastRunIn({ ...STILL_WORLD, ...change })]
}

/** A contract that uses the party line needs a peer, which has another path and key. */
function pairedTrial(lab: Lab, steps: Step[]): Trial {
  const peer = { ...STILL_WORLD, folder: SECOND_WORLD.folder, node: SECOND_WORLD.node }
  return async (change) =>
    (await lastRuns(lab, [STILL_WORLD, { ...peer, ...change }], steps)) as [ScratchRun, ScratchRun]
}

export async function lastRuns(lab: Lab, worlds: World[], steps: Step[]): Promise<ScratchRun[]> {
  let last: ScratchRun[] = []
  for await (const { runs } of lab.run(worlds, steps)) last = runs
  return last
}

function guessPaired({ validators }: Lab, { differences: [first] }: Comparison): Cause | null {
  if (first?.looksLike === 'map-order') return 'party-line'
  if (first?.looksLike === 'path') return 'path'
  return validators.every(({ publicKey }, node) => first?.values[node]?.includes(publicKey.slice(0, 8)))
    ? 'node-key'
    : null
}

const compare = ([a, b]: [ScratchRun, ScratchRun]): Promise<Comparison> => compareResults(a.result, b.result)

/** Entries that only one run has count as one place, because a random name is new in each trial. */
function isAmong({ what, offset }: Difference, others: Difference[], withinBytes = Number.POSITIVE_INFINITY): boolean {
  return others.some((other) => {
    if (offset === null || other.offset === null) return offset === other.offset
    return what === other.what && Math.abs(offset - other.offset) <= withinBytes
  })
}
