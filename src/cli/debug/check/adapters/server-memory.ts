/**
 * The part of `hp-p2p check` that detects data which an adapted web server keeps only in memory. All nodes restart the
 * server together, so such data does not make them diverge, but it is lost at each restart.
 *
 * The server restarts between the two users of a visit (visits.ts). The second user logs in anew, so sessions and keys in
 * memory make no difference, but whatever else that user misses is lost data. A number that begins anew, such as a revision,
 * only gets a note, unless counting it is all that a write does. So does a page that is merely worded otherwise, by a server
 * that takes the times of its files for revisions.
 */
import { headerOf } from '../../../../adapters/http/headers.ts'
import type { HttpResponse } from '../../../../adapters/http/message.ts'
import { isMeantToRead } from '../../../../adapters/http/writing-paths.ts'
import { compareBytes, type Difference } from '../../../../storage/compare/index.ts'
import type { Leak } from '../attribute.ts'
import { type Answer, bagOf, type Gap, type Visits } from './visits.ts'

export interface MemoryFindings {
  /** The first input whose answer shows lost data. */
  loss: { index: number; leak: Leak } | null
  notes: string[]
}

/** @param given a visit that has sent everything through ledgers, with that restart */
export async function findServerMemory(visits: Visits, given?: Answer[]): Promise<MemoryFindings> {
  const way = { about: 'checking what a restart loses', restartsAt: [visits.secondUserAt] }
  const restarted = given ?? (await visits.play(way))
  const found = await visits.findGaps(restarted, (all) => all.filter(({ at }) => at >= visits.secondUserAt))
  const reference = await visits.reference()
  const spanMs: [number, number] = [visits.timeOf(0), visits.timeOf(visits.secondUserAt)]
  const byFileTimes = showsFileTimes(reference, restarted, spanMs) ? found.filter(isReworded) : []
  for (const { call, missing } of byFileTimes) visits.disregard(call.input, missing)
  const gaps = found.filter((gap) => !byFileTimes.includes(gap))
  const { stored, unstored } = sortWrites(visits, restarted)
  const storesNothing = stored.size === 0 && unstored.size > 0
  const lost = gaps.find(({ isNumeric, call }) => !isNumeric || storesNothing || unstored.has(call.input))
  if (lost !== undefined) {
    const leak: Leak = { cause: 'memory', differences: describeGap(lost), more: 0 }
    return { loss: { index: lost.call.input, leak }, notes: [] }
  }
  const notes = [...new Set(gaps.map(({ call }) => call.input))].map(
    (input) => `a number in the answer to input ${input + 1} resets when the server restarts, as it does daily`
  )
  for (const input of new Set(byFileTimes.map(({ call }) => call.input)))
    notes.push(
      `the answer to input ${input + 1} changes when the server restarts, probably because files then look new`
    )
  return { loss: null, notes }
}

/**
 * A restart gives all files a new time. That shows as a Unix time from before the restart which only the reference has.
 *
 * @param spanMs the times of the first ledger and of the restart
 */
export function showsFileTimes(
  reference: HttpResponse[],
  restarted: HttpResponse[],
  spanMs: [number, number]
): boolean {
  const isInSpan = (word: string) => Number(word) >= Math.floor(spanMs[0] / 1000) && Number(word) <= spanMs[1] / 1000
  return reference.some((answer, at) => {
    const kept = bagOf(restarted[at] as HttpResponse)
    return bagOf(answer)
      .keys()
      .some((word) => isInSpan(word) && !kept.has(word))
  })
}

/** True if an answer is no shorter and still has each word, only less often. Lost data would be gone, or shorten a list. */
export function isReworded({
  expected,
  found,
  missing
}: {
  expected: HttpResponse
  found: HttpResponse
  missing: string[]
}): boolean {
  const count = (bag: Map<string, number>) => bag.values().reduce((sum, each) => sum + each, 0)
  const given = bagOf(found)
  return count(given) >= count(bagOf(expected)) && missing.every((word) => given.has(word))
}

/** Divides the inputs that were acknowledged as writes by whether they have changed the state. A login is neither. */
function sortWrites({ calls, options }: Visits, answers: Answer[]): { stored: Set<number>; unstored: Set<number> } {
  const inputsWith = (test: (answer: Answer) => boolean) =>
    calls.flatMap(({ input, request }, at) =>
      !isMeantToRead(options.reads, request) && test(answers[at] as Answer) ? input : []
    )
  const stored = new Set(inputsWith(({ written }) => Boolean(written?.length)))
  const logins = inputsWith(({ headers }) => headerOf(headers, 'set-cookie') !== undefined)
  const acknowledged = inputsWith(({ status }) => status < 400)
  return { stored, unstored: new Set(acknowledged.filter((input) => !stored.has(input) && !logins.includes(input))) }
}

function describeGap({ call, expected, found }: Gap): Difference[] {
  const bytesOf = ({ status, headers, body }: Answer) =>
    Buffer.concat([Buffer.from(`${[status, headerOf(headers, 'location') ?? []].flat().join(' ')} `), body])
  const difference = compareBytes(`the answer to input ${call.input + 1}`, bytesOf(expected), bytesOf(found))
  return difference === null ? [] : [difference]
}
