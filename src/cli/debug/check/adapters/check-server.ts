/**
 * `hp-p2p check` for an adapted web server. A start can take many seconds, so each run answers several questions:
 *
 * | Run                                      | Starts              | Shows                                             |
 * | The profiling run, or survey (profile.ts) | 1                   | Ports, limits, and where it writes                |
 * | A visit as on a network, with a restart  | 2, and 1-2 of reads | What a user would miss, and the reads that write  |
 * | Two machines (server-plan.ts)            | 2                   | Differences, and the answers of the bare program  |
 * | Further machines                         | what is left of 8   | Differences that only a start or a first use has  |
 *
 * A rehearsal of the first write takes one more start in each run.
 * A visit sends the inputs as a browser would. The one in the table tests the restart and the reads together.
 *
 * Invariant: that combined visit can only show that all is well. If a user would miss anything in it, experiments that
 * change one thing at a time decide what is reported (server-memory.ts and server-reads.ts), however many starts they take.
 */
import { compareWorlds, type Experiment } from '../compare-worlds.ts'
import type { Lab } from '../lab.ts'
import type { CheckReport } from '../report.ts'
import { ROUNDS } from '../scenario.ts'
import { FIRST_WORLD, SECOND_WORLD, type World } from '../world.ts'
import { describeWritten } from './disposable.ts'
import { findServerMemory, type MemoryFindings } from './server-memory.ts'
import { ServerPlan } from './server-plan.ts'
import { checkServerReads, findReadGaps, hasOtherStatus } from './server-reads.ts'
import { type Answer, type Gap, Visits, type Way } from './visits.ts'

/** The profiling run's start is the eighth. */
const STARTS = 7
const STEPS = 4
/** Nodes restart a web server together, so its restarts need not give equal results. The visits test them separately. */
const OTHER_WORLD: World = { ...SECOND_WORLD, isCold: false }

/**
 * @param labOf gives the lab of a round
 * @param rounds if given, each round gets two starts of its own
 */
export async function checkServer(
  labOf: (round: number) => Lab,
  inputs: readonly Uint8Array[],
  rounds: number | undefined
): Promise<CheckReport> {
  const lab = labOf(0)
  const { progress } = lab
  const startsMax = progress.starts + STARTS
  const visits = new Visits(lab, inputs)
  const about = 'sending requests to the server as a network would'
  const way: Way = { about, hasReader: true, restartsAt: [visits.secondUserAt], isCombined: true }
  progress.enter(2, STEPS)
  let visit = await visits.playFirst(way)
  const inputsWhere = (test: (at: number) => boolean | undefined) =>
    new Set(visits.calls.flatMap(({ input }, at) => (test(at) ? input : [])))
  const reads = inputsWhere((at) => visits.calls[at]?.isRead)
  // Without a visit, any read may ask for a ledger.
  const asking = visit === null ? reads : inputsWhere((at) => visit?.[at]?.marks !== undefined)
  const written = listWritten(visits, visit ?? [])
  const agreed = [...inputs.keys()].filter((input) => !reads.has(input) || asking.has(input))
  const plan = new ServerPlan(visits, agreed, rounds ?? ROUNDS)
  const common = { isFramed: true, web: { inputs, reads, asking, written, stored: listStored(visit ?? []) } }
  const noteUnsteady = (input: number) => asking.has(input) && visits.voided.add(input)

  progress.enter(3, STEPS)
  const compare = () => {
    progress.begin('comparing two machines', plan.length)
    // The visit has also sent the reads that are now left out.
    const earlier = new Map([...visits.firstRuns].filter(([seq]) => seq <= Math.min(...plan.dropped)))
    const worlds = [FIRST_WORLD, OTHER_WORLD]
    return compareWorlds(lab, { ...common, worlds, earlier, plan: (checked) => plan.all(checked) })
  }
  let compared = await compare()
  for (; compared.unsteadyRead !== undefined; compared = await compare()) {
    plan.dropped.add(compared.unsteadyRead)
    noteUnsteady(compared.unsteadyRead)
  }
  if (!compared.report.ok) return compared.report
  if (plan.dropped.size === 0 && !visits.options.shutdown) await visits.adoptReference(compared.runs)

  progress.enter(4, STEPS)
  if (visit === null || visits.voided.size > 0) visit = await visits.play(way)
  const report = await judgeVisit(visits, visit, compared.report)
  const finish = (): CheckReport => {
    const voided = [...visits.voided].filter((input) =>
      visit?.some((answer, at) => answer.marks && visits.calls[at]?.input === input)
    )
    return { ...report, notes: [...report.notes, ...voided.map(describeVoid)] }
  }
  if (!report.ok) return finish()
  report.notes.push(...describeConstantWrites(visits, visit))
  // Outside the agreed world, each start has other random bytes, such as the seed of a hash table.
  const isAgreed = lab.hasTracer && lab.sandbox?.active === true && visits.options.world !== false
  const asked = 2 * ((rounds ?? ROUNDS) - 1)
  const startsLeft = startsMax - progress.starts + (compared.madeUpStarts ?? 0)
  const machines = rounds === undefined && isAgreed ? startsLeft : asked
  for (let count = 0; count < machines; count++) {
    progress.begin(`comparing simulated machine ${count + 1} of ${machines}`, inputs.length)
    const worlds = [count % 2 === 0 ? OTHER_WORLD : FIRST_WORLD]
    const experiment: Experiment = { ...common, worlds, earlier: compared.runs, plan: () => plan.firstPass() }
    const further = await compareWorlds(labOf(1 + Math.floor(count / 2)), experiment)
    if (further.unsteadyRead !== undefined) noteUnsteady(further.unsteadyRead)
    else if (!further.report.ok) return further.report
  }
  return finish()
}

const describeVoid = (input: number): string =>
  `input ${input + 1} sets a cookie, and its result differs between nodes, so its ledger is void and only a server for reads knows that cookie: to see the cause, name its path in "writes"`

/** Tests what restarts and reads do to a web server that has passed in ledgers. */
async function judgeVisit(visits: Visits, visit: Answer[], passed: CheckReport): Promise<CheckReport> {
  const hasReads = visits.calls.some(({ isRead }) => isRead)
  const gaps = hasReads ? await findReadGaps(visits, visit) : []
  let memory: MemoryFindings = { loss: null, notes: [] }
  if (!hasReads) memory = await findServerMemory(visits, visit)
  else if (await mayHaveForgotten(visits, visit, gaps)) memory = await findServerMemory(visits)
  const { loss } = memory
  const notes = [...passed.notes, ...memory.notes]
  if (loss !== null)
    return { ...passed, ok: false, notes, ledgers: passed.ledgers.slice(0, loss.index + 1), leaks: [loss.leak] }
  if (gaps.length === 0) return { ...passed, notes }
  // What follows the restart may be its effect.
  const isMixed = memory.notes.length > 0 || (gaps.find(hasOtherStatus)?.at ?? 0) >= visits.secondUserAt
  const answers = isMixed ? await visits.play({ about: 'trying reads without a restart', hasReader: true }) : visit
  const { needs, failed, notes: more } = await checkServerReads(visits, answers)
  const ledgers = passed.ledgers.map((ledger, index) =>
    index === failed?.index ? { ...ledger, failure: failed.failure } : ledger
  )
  const ok = needs.length === 0 && failed === null
  return { ...passed, ok, ledgers, notes: [...notes, ...more], ...(needs.length > 0 && { needs }) }
}

/** True if the restarted server lacks anything, or if a read lacks more after the restart than before it. */
async function mayHaveForgotten(visits: Visits, visit: Answer[], readGaps: Gap[]): Promise<boolean> {
  const isLate = ({ at }: Gap) => at >= visits.secondUserAt
  const isOld = ({ call, missing, isNumeric }: Gap) =>
    readGaps.some(
      (old) =>
        !isLate(old) &&
        old.call === call &&
        (isNumeric ? old.isNumeric : missing.every((word) => old.missing.includes(word)))
    )
  if (readGaps.some((gap) => isLate(gap) && !isOld(gap))) return true
  const probed = visit.map((answer) => answer.probe ?? answer)
  const lost = await visits.findGaps(probed, (all) => all.filter((gap) => isLate(gap) && gap.found.written !== null))
  return lost.length > 0
}

const listStored = (answers: Answer[]): string[] =>
  answers.flatMap(({ written }) => written ?? []).map((path) => `state/${path}`)

/** For each input whose read must have a ledger, what it has written. */
function listWritten({ calls }: Visits, answers: Answer[]): Map<number, string[]> {
  const found = new Map<number, string[]>()
  for (const [at, { input }] of calls.entries()) {
    const marks = answers[at]?.marks
    if (marks && marks.cause !== 'cookie')
      found.set(input, [...new Set([...(found.get(input) ?? []), ...marks.written])])
  }
  return found
}

/** Looks at the reads that have written each time. A cache that is filled once costs one ledger, and is worth keeping. */
function describeConstantWrites(visits: Visits, answers: Answer[]): string[] {
  const { kept = [] } = visits.lab.subject
  const calls = visits.calls.slice(0, visits.secondPassAt)
  const constant = [...listWritten(visits, answers)].filter(([input]) =>
    calls.every((call, at) => call.input !== input || answers[at]?.marks?.written.length)
  )
  return constant.map(([input, written]) => describeWritten(input, written, kept))
}
