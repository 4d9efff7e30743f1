/**
 * The first step of `hp-p2p check` for an adapted program is a profiling run. The adapter runs the
 * program once, and reports its ports, its speed, and the files that it wrote beside its code.
 * Such writes would be lost on a node, so each finding becomes a proposed setting.
 */

import { copyFile, readFile } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import * as v from 'valibot'
import { ADAPTER_FILE, type AdapterOptions } from '../../../../adapters/options.ts'
import { PROFILE_FILE, type Profile, VISITOR_FILE } from '../../../../adapters/profile.ts'
import { encodeFrame, isFrame, splitFrames } from '../../../../base/codec/frames.ts'
import { TIMES_FILE } from '../../../../base/model/times-file.ts'
import { ifThere } from '../../../../base/util/files.ts'
import { PACKAGE_DIR } from '../../../../base/util/package.ts'
import { ITEMS } from '../../../../storage/compare/index.ts'
import type { ScratchRun } from '../../scratch-node.ts'
import { Lab, type Subject, withOptions } from '../lab.ts'
import type { Progress } from '../progress.ts'
import { planScenario } from '../scenario.ts'
import { FIRST_WORLD } from '../world.ts'
import { responseOf } from './browser.ts'
import { findDisposable, type Need, needOf, withoutCovered } from './needs.ts'

const PROFILE = v.object({
  beside: v.array(v.string()),
  sharesPackages: v.optional(v.boolean()),
  databaseLogs: v.optional(v.array(v.string())),
  hasUnsaved: v.optional(v.boolean()),
  ports: v.optional(v.array(v.number())),
  likelyPorts: v.optional(v.array(v.number())),
  usedPort: v.optional(v.nullable(v.number())),
  startMs: v.optional(v.number()),
  requestMs: v.optional(v.number())
})
const VISITOR_SOURCE = join(PACKAGE_DIR, 'dist', 'program', VISITOR_FILE)
/** An error's message comes early in an answer. */
const QUOTED_BYTES_MAX = 16_384
const UNKNOWN = [400, 404, 405, 501]
const NO_HTTP = /the server (ended, or gave no valid response|did not listen|took more than)/
/** A program that writes to several places in such a folder will write to others too, which the inputs do not reach. */
const DATA_FOLDER = /^bin\/([^/]+\/)?(data|storage)\//

/** One run of all inputs. */
export interface Profiled {
  /** Null if the execution has failed. */
  survey: Profile | null
  /** The status of each answer. An error counts as 500, and an answer that is no HTTP response as 200. */
  statuses: number[]
  /** The start of each answer. */
  answers: string[]
  /** How many inputs got no answer, an error, or a status from 400 on. */
  refused: number
  /** How many of them got no answer, an error, or a status from 500 on. */
  failed: number
  /** Most inputs were answered as a wrong port would: as unknown, or not by HTTP. */
  isMisdirected: boolean
  /** Why the execution has failed, what the program has printed, and the starts of its answers. */
  said: string
  /** What the program has printed to its log. */
  printed: string
  /** True if a file of the state has changed. */
  hasWritten: boolean
}

/**
 * Runs all inputs in one ledger, in which the program may write beside its code and gets some seconds to save.
 *
 * @param inputs whole messages
 */
export async function profileProgram(
  subject: Subject,
  inputs: readonly Uint8Array[],
  { workDir, signal, progress }: { workDir: string; signal: AbortSignal; progress?: Progress }
): Promise<Profiled> {
  const frames = inputs.map((payload, index) => encodeFrame({ id: `${index}`, kind: 'request', payload }))
  const steps = planScenario([Buffer.concat(frames)], subject.senders).slice(0, 1)
  const install: Subject['install'] = async (dir, node) => {
    await subject.install(dir, node)
    await copyFile(VISITOR_SOURCE, join(dir, dirname(ADAPTER_FILE), VISITOR_FILE))
  }
  const lab = new Lab({ ...withOptions(subject, { survey: true }), install }, workDir, 0, signal, progress)
  for await (const { node, runs, printed } of lab.run([FIRST_WORLD], steps)) {
    const { outcome, result } = runs[0] as ScratchRun
    const text = await ifThere(readFile(join(node.state.stateDir, PROFILE_FILE), 'utf8'))
    const answers = outcome.outputs.flatMap(({ content }) => splitFrames(content)).filter(isFrame)
    const statuses = answers.map(({ kind, payload }) => responseOf(payload)?.status ?? (kind === 'error' ? 500 : 200))
    const countFrom = (lowest: number) => inputs.length - statuses.filter((status) => status < lowest).length
    const quoted = answers.map(({ payload }) => Buffer.from(payload.subarray(0, QUOTED_BYTES_MAX)).toString())
    const unknown = statuses.filter((status, at) => UNKNOWN.includes(status) || NO_HTTP.test(quoted[at] ?? ''))
    const { changes } = await result.summary()
    return {
      survey: text ? (v.parse(PROFILE, JSON.parse(text)) as Profile) : null,
      statuses,
      answers: quoted,
      refused: countFrom(400),
      failed: countFrom(500),
      isMisdirected: 2 * unknown.length > inputs.length,
      said: [result.parts.failure ?? '', printed, ...quoted].join('\n'),
      printed,
      hasWritten: changes
        .keys()
        .some(
          (name) => name.startsWith(ITEMS.state) && ![PROFILE_FILE, TIMES_FILE].includes(name.slice(ITEMS.state.length))
        )
    }
  }
  throw new Error('the profiling run executed no ledger')
}

/**
 * Divides what a program writes beside its code into `data` and `local`.
 *
 * @param hasLocal false for a command, whose check cannot tell whether `local` loses data
 */
export function proposePlaces(
  beside: readonly string[],
  options: Partial<AdapterOptions>,
  hasLocal: boolean,
  databaseLogs: readonly string[] = []
): Need[] {
  const { data = [], local = [] } = options
  // SQLite's journal, WAL and shared-memory files need no entry.
  const all = beside.map((path) => path.replace(/-(wal|shm|journal)$/, ''))
  const placeOf = (path: string): string | null => {
    const place = hasLocal ? findDisposable(path, all, { kept: databaseLogs }) : null
    return place !== null && data.some((each) => each.startsWith(place)) ? null : place
  }
  const homes = withoutCovered([...data, ...all]).flatMap((path) => DATA_FOLDER.exec(path)?.[0] ?? [])
  const shared = homes.filter((home, at) => homes.indexOf(home) < at && all.some((path) => path.startsWith(home)))
  const written = withoutCovered([...all, ...shared])
  const kept = written.filter((path) => placeOf(path) === null)
  const dropped = written.flatMap((path) => placeOf(path) ?? [])
  const needs: Need[] = []
  if (kept.length > 0) {
    const problem = 'the program writes beside its code, where nodes keep nothing'
    needs.push(needOf('data', withoutCovered([...data, ...kept]), problem))
  }
  if (dropped.length > 0) {
    const problem = 'the server writes logs or temporary files beside its code, which is read-only'
    needs.push(needOf('local', withoutCovered([...local, ...dropped]), problem))
  }
  return needs
}
