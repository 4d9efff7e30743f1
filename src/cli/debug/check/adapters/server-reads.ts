/**
 * The part of `hp-p2p check` that tests a web server's reads. A node sends a GET to a second server, which shares no memory
 * with the one for ledgers and whose writes are thrown away. A visit that is routed so (visits.ts) must get the same
 * answers as one server would give. As on a node, a read that has written something asks for a ledger, and then needs no
 * setting.
 *
 * A read may differ for harmless reasons, such as a measured duration. So a setting is proposed only if an experiment that
 * isolates its cause shows the same gap:
 *
 * | The gap                                              | The cause                        | The setting       |
 * | also opens if one GET's writes are rolled back       | a write that got no ledger       | writes: [path]    |
 * | closes if each change restarts the read server       | a read server caches the data    | keepreader: false |
 */
import { type Need, needOf } from './needs.ts'
import { type Answer, type Gap, isSameGap, type Visits, type Way } from './visits.ts'

/** Each costs a visit. */
const TARGETS_MAX = 8

export interface ReadFindings {
  needs: Need[]
  /** An input that gets another status on a network, for a reason that no setting removes. */
  failed: { index: number; failure: { reason: string; printed: string } } | null
  notes: string[]
}

/**
 * Leaves out the numbers that are merely new in each read, such as durations. No experiment below could blame them on
 * anything, and to learn that they vary would cost starts.
 */
export async function findReadGaps(visits: Visits, answers: Answer[]): Promise<Gap[]> {
  const reference = await visits.reference()
  const lostAt = answers.findIndex(({ written }, at) => written === null && reference[at]?.written?.length)
  return await visits.findGaps(answers, (gaps) => {
    const isAlsoEarly = ({ call }: Gap) => gaps.some((gap) => gap.call === call && gap.at < visits.secondUserAt)
    const mayBeData = (gap: Gap) =>
      (lostAt >= 0 && lostAt < gap.at) || isOutdated(visits, gap, answers, reference) || !isAlsoEarly(gap)
    return gaps.filter((gap) => !gap.isNumeric || gap.found.written !== null || mayBeData(gap))
  })
}

export const hasOtherStatus = ({ missing }: Gap): boolean => missing.some((word) => word.startsWith('status '))

/** @param answers of a visit with a server for reads */
export async function checkServerReads(visits: Visits, answers: Answer[]): Promise<ReadFindings> {
  const none = { needs: [], failed: null, notes: [] }
  const gaps = await findReadGaps(visits, answers)
  if (gaps.length === 0) return none
  for (const find of [findWritingReads, findCache]) {
    const needs = await find(visits, gaps, answers)
    if (needs.length > 0) return { ...none, needs }
  }
  const broken = gaps.find(hasOtherStatus)
  if (broken !== undefined) {
    const { call, expected, found } = broken
    const reason = `it gets the status ${found.status} in place of ${expected.status} when reads go to a separate server: name the GET that needs the server's memory in "writes"`
    const printed = [found.trouble?.printed ?? [], found.body.toString('utf8', 0, 400)].flat().join('\n').trim()
    return { ...none, failed: { index: call.input, failure: { reason, printed } } }
  }
  const inputs = new Set(gaps.flatMap(({ isNumeric, call }) => (isNumeric ? [] : call.input + 1)))
  const describe = (input: number) => `the answer to input ${input} differs when reads go to a separate server`
  return { ...none, notes: [...inputs].map(describe) }
}

/** Returns the gaps that a visit in this way has too. */
async function findAgain(visits: Visits, gaps: Gap[], way: Way): Promise<Gap[]> {
  const answers = await visits.play({ ...way, lastAt: gaps.at(-1)?.at ?? 0 })
  const again = await visits.findGaps(answers, (all) => all.filter((one) => gaps.some((gap) => isSameGap(gap, one))))
  return gaps.filter((gap) => again.some((one) => isSameGap(gap, one)))
}

async function findWritingReads(visits: Visits, gaps: Gap[], answers: Answer[]): Promise<Need[]> {
  const reference = await visits.reference()
  const lastAt = gaps.at(-1)?.at ?? 0
  const reads = visits.calls.filter(({ isRead }) => isRead).map(({ request }) => request.target)
  const writing = visits.calls.flatMap((call, at) =>
    answers[at]?.written === null && at < lastAt && reference[at]?.written?.length ? { ...call, at } : []
  )
  const blamed: string[] = []
  for (const discards of [...new Set(writing.map(({ request }) => request.target))].slice(0, TARGETS_MAX)) {
    const about = `checking whether later answers need what a read of ${discards} writes`
    const suspects = await findAgain(visits, gaps, { about, discards })
    if (suspects.length === 0) continue
    // A rollback also restarts the server, which alone resets a counter in its memory.
    const restartsAt = visits.calls.flatMap(({ isRead, request }, at) =>
      isRead && request.target === discards && reference[at]?.written?.length ? at + 1 : []
    )
    if ((await findAgain(visits, suspects, { about, restartsAt })).length < suspects.length) blamed.push(discards)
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

/** A duration can come out right by chance, so a number must also be the one of an earlier answer, and outdated since. */
function isOutdated(
  { calls }: Visits,
  { at, call, expected, found }: Gap,
  answers: Answer[],
  reference: Answer[]
): boolean {
  const isRepeated = answers
    .slice(0, at)
    .some(({ body }, earlier) => calls[earlier] === call && body.equals(found.body))
  return (
    isRepeated &&
    reference.slice(0, at).some(({ body }, earlier) => calls[earlier] === call && !body.equals(expected.body))
  )
}

async function findCache(visits: Visits, gaps: Gap[], answers: Answer[]): Promise<Need[]> {
  const reference = await visits.reference()
  const stale = gaps.filter((gap) => gap.call.isRead && (!gap.isNumeric || isOutdated(visits, gap, answers, reference)))
  if (stale.length === 0 || !visits.options.keepreader) return []
  const about = 'checking whether the server for reads caches its data'
  const lastAt = stale.at(-1)?.at ?? 0
  const left = await visits.findGaps(
    await visits.play({ about, hasReader: true, options: { keepreader: false }, lastAt })
  )
  const gap = stale.find(({ at }) => !left.some((other) => other.at === at))
  if (gap === undefined) return []
  const problem = `the answer to input ${gap.call.input + 1} is outdated as a read, because the server caches its data`
  return [needOf('keepreader', false, problem)]
}
