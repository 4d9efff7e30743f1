/**
 * The warnings of `hp-p2p check` for web servers. A check can pass without reaching the code that matters, for example
 * if its inputs only read or are refused.
 */

import { isMeantToRead, isWritingPath } from '../../../../adapters/http/writing-paths.ts'
import type { AdapterOptions } from '../../../../adapters/options.ts'
import type { UserOutput } from '../../../../base/model/index.ts'
import { requestOf, responsesOf } from './browser.ts'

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
    if (status === undefined) return `input ${index + 1} is not an HTTP request: write it like 'GET /notes'`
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

/** True for an input that a node gives to its server for reads. */
export function isRead(input: Uint8Array, options: Partial<AdapterOptions>): boolean {
  const request = requestOf(input)
  return request !== null && isMeantToRead(options.reads, request) && !isWritingPath(options.writes, request.target)
}
