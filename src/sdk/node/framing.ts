import { Refusal } from './api.js'
import { isWellFormed, toJson } from './exact-json.js'

/** The framing holds bytes in latin1 strings, one character for each byte. */
export interface Message {
  /** Null for a plain line. */
  id: string | null
  /** Null for a malformed frame. */
  payload: string | null
  /** The frame itself, if the user asked to have it repeated before the answer. */
  quote?: string
}

const START = '\x1e'
const LINE = new RegExp(`${START}[^${START}\n]*\n?|[^${START}\n]+`, 'g')
const UNESCAPED: Record<string, string> = { '\\n': '\n', '\\s': START, '\\\\': '\\' }

export function* splitMessages(input: string): Generator<Message> {
  for (const [line] of input.matchAll(LINE)) {
    if (!line.startsWith(START)) {
      yield { id: null, payload: line.replace(/\r$/, '') }
      continue
    }
    const [head = '', id = '-', kind] = /^.([\w-]{1,64}) (request|confirm) /.exec(line) ?? []
    let isValid = head !== '' && line.endsWith('\n')
    const payload = line.slice(head.length, -1).replace(/\\.?/gs, (pair) => {
      isValid &&= pair in UNESCAPED
      return UNESCAPED[pair] ?? ''
    })
    yield isValid ? { id, payload, quote: kind === 'confirm' ? line : '' } : { id, payload: null }
  }
}

export function encode(id: string | null, value: unknown, isRaw: boolean): string {
  let [kind, content]: [string, string | Uint8Array] = ['json', '']
  if (value instanceof Refusal) [kind, content] = ['error', value.message]
  else if (value instanceof Uint8Array) [kind, content] = ['bytes', value]
  // Only JSON can spell half of a surrogate pair.
  else if (typeof value === 'string' && isWellFormed(value)) [kind, content] = ['text', value]
  else if ((value ?? null) === null && (isRaw || id === null)) return ''
  else content = toJson(value)
  const payload = Buffer.from(content).toString('latin1')
  const plain = kind === 'error' ? `error: ${payload}` : payload
  if (isRaw) return plain
  // A plain answer must not pass for several messages, a frame or a node's notice.
  const isPlain = id === null && !plain.includes('\n') && !plain.includes(START) && !plain.startsWith('{"hotpocket":')
  if (isPlain) return `${plain}\n`
  return `${START}${id ?? '-'} ${kind} ${payload.replaceAll('\\', '\\\\').replaceAll('\n', '\\n').replaceAll(START, '\\s')}\n`
}
