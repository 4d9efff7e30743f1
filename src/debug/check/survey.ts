/**
 * The part of `hp-p2p check` that finds what an adapted program needs in its contract.json. The adapter runs the
 * program once in survey mode, and reports the files that it wrote beside its code, or after its last response. Such
 * writes would be lost on a node, so each finding becomes a proposed setting.
 */
import { mkdir, readFile } from 'node:fs/promises'
import { join } from 'node:path'
import * as v from 'valibot'
import { ADAPTER_FILE, type AdapterOptions, toArguments } from '../../adapters/options.js'
import { SURVEY_FILE, type Survey } from '../../adapters/survey.js'
import { ifThere } from '../../base/files.js'
import { encodeFrame } from '../../client/frames.js'
import { adaptedCommandOf, Lab, type Subject } from './lab.js'
import { planScenario } from './scenario.js'
import { FIRST_WORLD } from './world.js'

const SURVEY = v.object({
  beside: v.array(v.string()),
  late: v.optional(v.nullable(v.object({ path: v.string(), afterMs: v.number() }))),
  hasTraceless: v.optional(v.boolean()),
  atShutdown: v.optional(v.nullable(v.string()))
})
const SURVEY_TIMEOUT_MS = 300_000
/** A proposed wait is this many times the one that was seen, for machines that are slower. */
const LINGER_FACTOR = 1.5

/** What is wrong, and what contract.json needs for it. */
export interface Need {
  problem: string
  remedy: string
}

export interface Findings {
  needs: Need[]
  notes: string[]
}

/**
 * Runs all inputs in one ledger, in which the program may write beside its code and gets some seconds to save.
 *
 * @param inputs whole messages
 */
export async function surveyProgram(
  subject: Subject,
  inputs: readonly Uint8Array[],
  workDir: string,
  signal: AbortSignal
): Promise<Findings> {
  const command = adaptedCommandOf(subject)
  if (command === null || inputs.length === 0) return { needs: [], notes: [] }
  const binargs = [ADAPTER_FILE, ...toArguments({ ...command, options: { ...command.options, survey: true } })]
  // All inputs and the wait for late writes share one execution.
  const extra = { ...subject.extra, exectimeout: SURVEY_TIMEOUT_MS }
  const dir = join(workDir, 'survey')
  await mkdir(dir)
  const frames = inputs.map((payload, index) => encodeFrame({ id: `${index}`, kind: 'request', payload }))
  const steps = planScenario([Buffer.concat(frames)]).slice(0, 1)
  for await (const { node } of new Lab({ ...subject, binargs, extra }, dir, 0, signal).run([FIRST_WORLD], steps)) {
    const text = await ifThere(readFile(join(node.state.stateDir, SURVEY_FILE), 'utf8'))
    if (text) return judgeSurvey(v.parse(SURVEY, JSON.parse(text)), command.options)
  }
  return { needs: [], notes: ['late writes and writes beside the code were not checked, because that run has failed'] }
}

export function judgeSurvey(
  { beside, late, hasTraceless, atShutdown }: Survey,
  options: Partial<AdapterOptions>
): Findings {
  const needs: Need[] = []
  const addOption = (option: string) => `add ${option} to "adapteroptions" in contract.json`
  if (beside.length > 0) {
    const data = proposeData([...(options.data ?? []), ...beside])
    const problem = 'the program writes beside its code, where nodes keep nothing'
    needs.push({ problem, remedy: `put "data": ${JSON.stringify(data)} into contract.json` })
  }
  if (late && !options.shutdown && late.afterMs > (options.linger ?? 0)) {
    const linger = Math.ceil((LINGER_FACTOR * late.afterMs) / 100) * 100
    const problem = `the server wrote ${late.path} ${late.afterMs} ms after its last response, so an acknowledged write can be lost`
    needs.push({ problem, remedy: `${addOption(`"linger": ${linger}`)}, or turn off the timer with which it writes` })
  }
  if (hasTraceless && atShutdown && !atShutdown.endsWith('/') && !options.shutdown) {
    const problem = `the server wrote ${atShutdown} only when it was stopped, so an acknowledged write can be lost`
    needs.push({ problem, remedy: addOption('"shutdown": true') })
  }
  const isLost = hasTraceless && !atShutdown && needs.length === 0
  const note =
    'an input was acknowledged, and wrote nothing within 5 s: if it should change data, then that change is lost'
  return { needs, notes: isLost ? [note] : [] }
}

/** A new folder covers what is in it. SQLite's journal, WAL and shared-memory files need no entry. */
function proposeData(written: string[]): string[] {
  const paths = [...new Set(written.map((path) => path.replace(/-(wal|shm|journal)$/, '')))].sort()
  return paths.filter((path) => !paths.some((other) => other !== path && other.endsWith('/') && path.startsWith(other)))
}
