/** Finds the receipts in the file that `hp-p2p verify` or the auditor's page is given. It verifies nothing. */
import { tryParseJson } from '../../base/util/json.ts'

/** The largest request and the largest answer fit, in base64. */
export const FILE_BYTES_MAX = 192 * 1024 * 1024
/** The receipts of a whole batch fit, also if they are indented. */
const BOUNDS = { structure: 8 * 1024 * 1024, depth: 1024 }
const LINES_MAX = 10_000
const NOT_JSON =
  'is not JSON: save the whole receipt with no other text, as `JSON.stringify(receipt)` or `curl` without `-i` gives it'

/** Returns at least one value to verify, or else the rest of a sentence that says what is wrong with the file. */
export function findReceipts(saved: string): unknown[] | string {
  const text = saved.trim()
  if (text === '') return 'is empty'
  const whole = tryParseJson(text, BOUNDS)
  const values = whole === undefined ? parseLines(text) : [whole]
  if (values === null) return NOT_JSON
  const receipts = values.flatMap((value) => unpack(value, 3))
  if (receipts.length > 0 && !receipts.includes(undefined)) return receipts
  return 'holds something that is not a receipt: ask for one with `{ receipt: true }` in the client library, or `?receipt` over HTTP'
}

/** A log has one JSON value in each line. */
function parseLines(text: string): unknown[] | null {
  const lines = text.split('\n', LINES_MAX + 1)
  if (lines.length > LINES_MAX) return null
  // The lines share the bound of a file.
  const bounds = { ...BOUNDS, structure: Math.max(4096, BOUNDS.structure / lines.length) }
  const values = lines.filter((line) => line.trim() !== '').map((line) => tryParseJson(line, bounds))
  return values.includes(undefined) ? null : values
}

/** Opens lists, and answers that carry receipts. Anything else becomes undefined. */
function unpack(value: unknown, levels: number): unknown[] {
  if (levels === 0 || value === null) return [undefined]
  if (Array.isArray(value)) return value.flatMap((element) => unpack(element, levels - 1))
  if (typeof value !== 'object') return [undefined]
  if ('format' in value) return [value]
  if ('receipt' in value) return unpack(value.receipt, levels)
  return 'receipts' in value ? unpack(value.receipts, levels) : [undefined]
}
