/** Locates a mistake in JSON that was edited by hand. JSON.parse accepts repeated keys, and often names no position. */
import { printParseErrorCode, visit } from 'jsonc-parser'
import { configError } from './errors.ts'
import { isJsonObject, showValue } from './specs.ts'

/** The position and cause of a JSON error. Line and column count from 1. */
export interface JsonProblem {
  line: number
  column: number
  reason: string
  /** The repeated key. */
  key?: string
}

/** Nothing in a configuration nests deeper; the bound keeps a hostile file from exhausting the stack. */
const MAX_DEPTH = 32

class Found extends Error {
  readonly problem: JsonProblem

  constructor(problem: JsonProblem) {
    super(problem.reason)
    this.problem = problem
  }
}

/** The first fault of a JSON text, or null when it is sound and no object repeats a key. */
export function findJsonProblem(text: string): JsonProblem | null {
  const open: Set<string>[] = []
  const stop = (line: number, column: number, problem: Pick<JsonProblem, 'reason' | 'key'>): never => {
    throw new Found({ line: line + 1, column: column + 1, ...problem })
  }
  const enter = (_offset: number, _length: number, line: number, column: number): void => {
    if (open.push(new Set()) > MAX_DEPTH) stop(line, column, { reason: 'it nests too deeply' })
  }
  const leave = (): void => void open.pop()
  try {
    visit(
      text,
      {
        onObjectBegin: enter,
        onArrayBegin: enter,
        onObjectEnd: leave,
        onArrayEnd: leave,
        onObjectProperty: (key, _offset, _length, line, column) => {
          if (open.at(-1)?.has(key)) stop(line, column, { reason: 'appears twice: keep one of them', key })
          open.at(-1)?.add(key)
        },
        onError: (code, offset, length, line, column) => {
          const words = printParseErrorCode(code).replace(/\B[A-Z]/g, ' $&')
          // The token may be the secret key or a password, so only its first character is shown.
          const [first] = text.slice(offset, offset + length)
          // Text from a web page may hold spaces that JSON does not allow, and that nobody would see here.
          const shown = showValue(first).replace(/[^\S ]/g, '<special space>')
          const place = length === 0 ? 'the end' : shown
          stop(line, column, { reason: `${words.toLowerCase()} at ${place}` })
        }
      },
      { disallowComments: true }
    )
    return null
  } catch (error) {
    if (error instanceof Found) return error.problem
    throw error
  }
}

/** Throws `ConfigError` unless the text is a JSON object. The error names the `file`, and the place or an `example`. */
export function parseJsonObject(text: string, file: string, example: string): Record<string, unknown> {
  const problem = findJsonProblem(text)
  if (problem !== null) {
    const { key, reason, line, column } = problem
    const where = `line ${line}, column ${column}`
    if (key === undefined) throw configError('not-json', null, `${file} is not JSON: ${where}: ${reason}`)
    throw configError('duplicate-key', key, `${file}: ${showValue(key)} ${reason} (${where})`)
  }
  const value: unknown = JSON.parse(text)
  if (isJsonObject(value)) return value
  throw configError('not-json', null, `${file} must hold one JSON object: ${example}`)
}
