/**
 * The warnings of `hp-p2p check` for web servers. A check can pass without reaching the code that matters, for example
 * if its inputs only read or are refused. It can also hide a write in a GET, which a real node would discard.
 */

import { isSafe } from '../../adapters/http/message.js'
import { isWritingPath } from '../../adapters/http/writing-paths.js'
import { describeItem } from '../../compare/compare.js'
import { ITEMS } from '../../compare/result.js'
import type { UserOutput } from '../../model/index.js'
import { requestOf, responsesOf } from './browser.js'

const WRITING = /^(POST|PUT|PATCH|DELETE) /
/** A frame's header comes before the response's first line. */
const START_BYTES = 64

const startOf = (bytes: Uint8Array | undefined): string =>
  Buffer.from(bytes?.subarray(0, START_BYTES) ?? []).toString('latin1')

/** @param answers the output for each input, as far as the check has come */
export function describeUnchecked(inputs: readonly Uint8Array[], answers: (UserOutput | undefined)[]): string[] {
  const notes = answers.slice(0, inputs.length).flatMap((answer, index) => {
    if (answer === undefined) return []
    const status = /HTTP (\d{3})\b/.exec(startOf(answer.content))?.[1]
    if (status === undefined) return `input ${index + 1} is no HTTP request: write it like 'GET /notes'`
    return Number(status) >= 400 ? `input ${index + 1} got the status ${status}, so it may have checked little` : []
  })
  if (!inputs.some((input) => WRITING.test(startOf(input))))
    notes.push(`no input writes, so only reading was checked: add one such as --input 'POST /notes {"text": "hi"}'`)
  return notes
}

/** A server that fails in the same way on all nodes has not been checked either. */
export function checkServerStatus(outputs: readonly UserOutput[]): string | null {
  const failed = responsesOf(outputs).find(({ status }) => status >= 500)
  return failed === undefined ? null : `the server answered with the status ${failed.status}`
}

interface Served {
  index: number
  input: Uint8Array
  outputs: readonly UserOutput[]
  /** The items that its ledger has changed, outputs among them. */
  changed: string[]
}

/** True for an input that a node would answer alone, so that its answer need not be the same on all nodes. */
export function isRead(input: Uint8Array, writes?: string[]): boolean {
  const request = requestOf(input)
  return request !== null && isSafe(request.method) && !isWritingPath(writes, request.target)
}

/** A check sends a GET through a ledger, whereas a node makes it a read, whose writes it throws away. */
export function describeLostWrite({ index, input, outputs, changed }: Served, writes?: string[]): string[] {
  const request = requestOf(input)
  if (request === null || !isRead(input, writes)) return []
  // The first ledger also has what the server writes at its start, so only a new cookie points to the request.
  const setsCookie = responsesOf(outputs).some(({ headers }) => headers.some(([name]) => name === 'set-cookie'))
  const file = changed.find((name) => name.startsWith(ITEMS.state))
  if (file === undefined || (index === 0 && !setsCookie)) return []
  const option = `"writes": ${JSON.stringify(request.target.split('?', 1))}`
  return [
    `input ${index + 1} changed ${describeItem(file)}, but on a network a ${request.method} keeps nothing: if that write matters, as a new session or a logout does, add ${option} to "adapteroptions" in contract.json`
  ]
}
