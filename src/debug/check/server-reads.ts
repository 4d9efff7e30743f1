/**
 * The part of `hp-p2p check` that tests a web server's reads. A node sends a GET to a second server, which shares no memory
 * with the one for ledgers and whose writes are thrown away. A visit that is routed so (visits.ts) must get the same
 * answers as one server would give.
 *
 * A read may differ for harmless reasons, such as a measured duration. So a setting is proposed only if an experiment that
 * isolates its cause shows the same gap:
 *
 * | The gap                                              | The cause                        | The setting    |
 * | also opens if the server restarts before the request | sessions or a key in memory      | writes: ["/*"] |
 * | also opens if one GET's writes are rolled back       | a GET that writes                | writes: [path] |
 * | closes if each read gets a new server                | a read server caches the data    | restart        |
 */
import { DEFAULT_GRANTS, parseSettings } from '../../config/index.js'
import { settingsOf } from './lab.js'
import { type Need, needOf } from './needs.js'
import { type Answer, type Gap, isSameGap, type Visits } from './visits.js'

/** Each costs a start of the server, or a visit. */
const RESTARTS_MAX = 3
const TARGETS_MAX = 8
const MIB = 1024 * 1024

export interface ReadFindings {
  needs: Need[]
  /** An input that gets another status on a network, for a reason that no setting removes. */
  failed: { index: number; failure: { reason: string; printed: string } } | null
  notes: string[]
}

export async function checkServerReads(visits: Visits): Promise<ReadFindings> {
  const none = { needs: [], failed: null, notes: [] }
  if (!visits.calls.some(({ isRead }) => isRead)) return none
  const answers = await visits.play({ readers: 'kept' })
  const gaps = await visits.findGaps(answers)
  if (gaps.length === 0) return none
  for (const find of [findSharedMemory, findWritingReads, findCache, findSmallCopy]) {
    const needs = await find(visits, gaps, answers)
    if (needs.length > 0) return { ...none, needs }
  }
  const broken = gaps.find(({ missing }) => missing.some((word) => word.startsWith('status ')))
  if (broken !== undefined) {
    const { call, expected, found } = broken
    const reason = `it gets the status ${found.status} in place of ${expected.status} when reads go to a server of their own`
    const printed = [found.trouble?.printed ?? [], found.body.toString('utf8', 0, 400)].flat().join('\n').trim()
    return { ...none, failed: { index: call.input, failure: { reason, printed } } }
  }
  const inputs = new Set(gaps.flatMap(({ isNumeric, call }) => (isNumeric ? [] : call.input + 1)))
  const describe = (input: number) => `the answer to input ${input} differs when reads go to a server of their own`
  return { ...none, notes: [...inputs].map(describe) }
}

async function findSharedMemory(visits: Visits, all: Gap[]): Promise<Need[]> {
  const gaps = all.filter(({ isNumeric }) => !isNumeric).slice(0, RESTARTS_MAX)
  if (gaps.length === 0) return []
  const restarted = await visits.findGaps(await visits.play({ restartsAt: gaps.map(({ at }) => at) }))
  const gap = gaps.find((each) => restarted.some((other) => isSameGap(each, other)))
  if (gap === undefined) return []
  // Any page may depend on that memory, and not only those among the inputs.
  const problem = `the answer to input ${gap.call.input + 1} depends on the server's memory, as with sessions or a key that it draws at its start. Reads do not share that memory, and a restart clears it`
  return [needOf('writes', ['/*'], problem)]
}

async function findWritingReads(visits: Visits, gaps: Gap[]): Promise<Need[]> {
  const reference = await visits.reference()
  const lastAt = gaps.at(-1)?.at ?? 0
  const reads = visits.calls.filter(({ isRead }) => isRead).map(({ request }) => request.target)
  const writing = visits.calls.flatMap((call, at) =>
    call.isRead && at < lastAt && reference[at]?.hasWritten ? { ...call, at } : []
  )
  const blamed: string[] = []
  for (const discards of [...new Set(writing.map(({ request }) => request.target))].slice(0, TARGETS_MAX)) {
    const opened = await visits.findGaps(await visits.play({ discards }))
    const suspects = gaps.filter((gap) => opened.some((other) => isSameGap(gap, other)))
    if (suspects.length === 0) continue
    // A rollback also restarts the server, which alone resets a counter in its memory.
    const restartsAt = writing.flatMap((call) => (call.request.target === discards ? call.at + 1 : []))
    const control = await visits.findGaps(await visits.play({ restartsAt }))
    if (suspects.some((gap) => !control.some((other) => isSameGap(gap, other)))) blamed.push(discards)
  }
  if (blamed.length === 0) return []
  const harmless = reads.filter((target) => !blamed.includes(target))
  const patterns = [...(visits.options.writes ?? []), ...blamed.map((target) => patternOf(target, harmless))]
  const problem = `later answers depend on what a request for ${blamed.join(' or ')} writes, and a read keeps nothing`
  return [needOf('writes', [...new Set(patterns)], problem)]
}

/**
 * Turns a sample's target into a pattern for all requests like it: what has a digit is taken for an id. The query counts only
 * if it is what tells this request from a harmless one.
 */
export function patternOf(target: string, harmless: readonly string[]): string {
  const [path = '/', query = ''] = target.split(/\?(.*)/)
  const general = path.replace(/(?<=\/)(?!v\d+\/)[^/]*\d[^/]*/g, '*')
  const others = harmless.filter((other) => other.split('?', 1)[0] === path)
  const sharedFields = others.flatMap((other) => other.slice(path.length + 1).split('&'))
  const fields = query.split('&').filter((field) => field !== '' && !/\d/.test(field) && !sharedFields.includes(field))
  return others.length > 0 && fields.length > 0 ? `${general}?${fields.join('&')}` : general
}

async function findCache(visits: Visits, gaps: Gap[], answers: Answer[]): Promise<Need[]> {
  const isRepeated = ({ at, call, found }: Gap) =>
    answers.slice(0, at).some(({ body }, earlier) => visits.calls[earlier] === call && body.equals(found.body))
  // A duration can come out right by chance, so a number must also be the one of an earlier answer, and outdated since.
  const reference = await visits.reference()
  const hasChanged = ({ at, call, expected }: Gap) =>
    reference.slice(0, at).some(({ body }, earlier) => visits.calls[earlier] === call && !body.equals(expected.body))
  const stale = gaps.filter((gap) => gap.call.isRead && (!gap.isNumeric || (isRepeated(gap) && hasChanged(gap))))
  if (stale.length === 0 || visits.options.restart) return []
  const left = await visits.findGaps(await visits.play({ readers: 'fresh' }))
  const gap = stale.find(({ at }) => !left.some((other) => other.at === at))
  if (gap === undefined) return []
  const problem = `the answer to input ${gap.call.input + 1} is outdated as a read, because the server caches its data`
  return [needOf('restart', true, problem)]
}

/** A read server gets read-only links for the files that do not fit into half of /tmp. */
function findSmallCopy({ lab }: Visits, gaps: Gap[]): Need[] {
  const given = parseSettings(settingsOf(lab.subject)).sandboxtmpbytes ?? DEFAULT_GRANTS.sandboxtmpbytes
  const stateBytes = Math.max(...gaps.map(({ found }) => found.trouble?.stateBytes ?? 0))
  if (2 * stateBytes <= Number(given)) return []
  const problem = 'the server for reads fails, and has no room for a copy of the whole state'
  return [needOf('sandboxtmpbytes', Math.ceil((4 * stateBytes) / MIB) * MIB, problem)]
}
