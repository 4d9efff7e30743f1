/**
 * The part of `hp-p2p check` that detects data which an adapted web server keeps only in memory. All nodes restart the
 * server together, so such data does not make them diverge, but it is lost at each restart.
 *
 * The server restarts between the two users of a visit (visits.ts). The second user logs in anew, so sessions and keys in
 * memory make no difference, but whatever else that user misses is lost data. A number that begins anew, such as a revision,
 * only gets a note, unless counting it is all that a write does.
 */
import { headerOf } from '../../../../adapters/http/headers.ts'
import { isMeantToRead } from '../../../../adapters/http/writing-paths.ts'
import { compareBytes, type Difference } from '../../../../storage/compare/index.ts'
import type { Leak } from '../attribute.ts'
import type { Answer, Gap, Visits } from './visits.ts'

export interface MemoryFindings {
  /** The first input whose answer shows lost data. */
  loss: { index: number; leak: Leak } | null
  notes: string[]
}

/** @param given a visit that has sent everything through ledgers, with that restart */
export async function findServerMemory(visits: Visits, given?: Answer[]): Promise<MemoryFindings> {
  const way = { about: 'checking what a restart loses', restartsAt: [visits.secondUserAt] }
  const restarted = given ?? (await visits.play(way))
  const gaps = await visits.findGaps(restarted, (all) => all.filter(({ at }) => at >= visits.secondUserAt))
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
  return { loss: null, notes }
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
