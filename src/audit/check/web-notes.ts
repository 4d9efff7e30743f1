/** A web server that only reads, or refuses its requests, passes a check that has not reached the code that matters. */
import type { UserOutput } from '../../model/index.js'

const WRITING = /^(POST|PUT|PATCH|DELETE) /
/** A frame's header comes before the response's first line. */
const START_BYTES = 64

const startOf = (bytes: Uint8Array | undefined): string =>
  Buffer.from(bytes?.subarray(0, START_BYTES) ?? []).toString('latin1')

/** @param answers the output for each input, as far as the check has come */
export function describeUnchecked(inputs: readonly Uint8Array[], answers: (UserOutput | undefined)[]): string[] {
  const notes = answers.slice(0, inputs.length).flatMap((answer, index) => {
    const status = /HTTP (\d{3})\b/.exec(startOf(answer?.content))?.[1]
    if (status === undefined) return `input ${index + 1} is no HTTP request: write it like 'GET /notes'`
    return Number(status) >= 400 ? `input ${index + 1} got the status ${status}, so it may have checked little` : []
  })
  if (!inputs.some((input) => WRITING.test(startOf(input))))
    notes.push(`no input writes, so only reading was checked: add one such as --input 'POST /notes {"text": "hi"}'`)
  return notes
}
