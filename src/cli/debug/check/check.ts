/**
 * Implements `hp-p2p check`, which tests a contract for non-determinism on one machine, before it runs on a network.
 *
 * It executes the same ledgers (scenario.ts) in two simulated environments, called worlds (world.ts), and compares the
 * results (compare-worlds.ts). If they differ, something in the environment has leaked into the result, and attribute.ts
 * isolates it. If they agree, it also looks for data that a resident program keeps only in memory (stale-reads.ts). An
 * adapted program's check begins in adapters/find-settings.ts.
 */

import { isFrame, splitFrames } from '../../../base/codec/frames.ts'
import { encodeLine } from '../../../client/frames.ts'
import { readsCanRemember } from '../../../users/reads/service/checked-reader.ts'
import { compareWorlds } from './compare-worlds.ts'
import { isAllRefused } from './coverage.ts'
import { adaptedCommandOf, isWebServer, Lab, type Subject, settingsOf } from './lab.ts'
import type { Progress } from './progress.ts'
import type { CheckReport } from './report.ts'
import { idOf, planScenario, ROUNDS, toRequest } from './scenario.ts'
import { findStaleRead } from './stale-reads.ts'
import { FIRST_WORLD, SECOND_WORLD } from './world.ts'

export interface CheckRun {
  /** Undefined unless the developer has asked for a number. */
  rounds: number | undefined
  workDir: string
  signal: AbortSignal
  progress: Progress
}

/** The steps of the progress: a web server's are fixed, and any other program has one for each round. */
export function countSteps(subject: Subject, rounds = ROUNDS): number {
  return isWebServer(subject) ? 4 : rounds + (adaptedCommandOf(subject) === null ? 0 : 1)
}

/**
 * Executes the same ledgers in two worlds that differ in everything that may differ, and says what leaks.
 *
 * @param inputs whole messages, without a line end or a frame
 */
export async function checkContract(
  subject: Subject,
  inputs: readonly Uint8Array[],
  { isHotPocket, ...run }: CheckRun & { isHotPocket?: boolean }
): Promise<CheckReport> {
  const { rounds = ROUNDS, workDir, signal, progress } = run
  const labOf = (round: number) => new Lab(subject, workDir, round, signal, progress)
  const isAdapted = adaptedCommandOf(subject) !== null
  const isFramed = isAdapted || (!isHotPocket && (await answersFrames(labOf(0), inputs)))
  // HotPocket's inputs have their own lengths.
  const encoded = isHotPocket ? inputs : inputs.map(isFramed ? toRequest : encodeLine)
  const steps = planScenario(encoded, subject.senders)
  const allSteps = countSteps(subject, rounds)
  for (let round = 0; ; round++) {
    const lab = labOf(round)
    progress.enter(allSteps - rounds + round + 1, allSteps)
    progress.begin('comparing two machines', steps.length)
    const { report } = await compareWorlds(lab, { worlds: [FIRST_WORLD, SECOND_WORLD], plan: () => steps, isFramed })
    // A command that fails on every input needs other inputs or files, and no further rounds.
    if (!report.ok || (isAdapted && isAllRefused(report))) return report
    if (round + 1 < rounds) continue
    if (isAdapted || !readsCanRemember(settingsOf(subject))) return report
    progress.begin('looking for outdated reads')
    const staleRead = await findStaleRead(lab, inputs, encoded)
    return staleRead === null ? report : { ...report, ok: false, staleRead }
  }
}

/** Clients frame their requests. Only a contract that does not answer a frame has users who send it plain lines. */
async function answersFrames(lab: Lab, inputs: readonly Uint8Array[]): Promise<boolean> {
  const first = planScenario(inputs.map(toRequest), lab.subject.senders).slice(0, 1)
  // Both worlds run, because a contract that waits for a peer on the party line would hang in one alone.
  for await (const { runs } of lab.run([FIRST_WORLD, SECOND_WORLD], first)) {
    const parts = runs.flatMap(({ outcome }) => outcome.outputs).flatMap(({ content }) => splitFrames(content))
    if (parts.filter(isFrame).some(({ id, kind }) => id === idOf(0) && kind !== 'request')) return true
  }
  return false
}
