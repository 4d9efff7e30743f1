/** A user's side of the framing (protocols/messages.md). Bytes are held in latin1 strings, as in the library. */
import { parseExact, toJson } from '../node/exact-json.ts'
import { RECORD_HEAD } from '../node/party-record.ts'

export interface Answer {
  id: string
  value: unknown
  isError: boolean
}

const START = '\x1e'
const FRAME = new RegExp(`${START}(\\S+) (\\w+) ([^\n]*)\n`, 'g')
const UNESCAPED: Record<string, string> = { n: '\n', s: START, '\\': '\\' }

export const bytesOfMessage = (message: unknown): string =>
  Buffer.from(typeof message === 'string' || message instanceof Uint8Array ? message : toJson(message)).toString(
    'latin1'
  )

export const frameRequest = (id: string, bytes: string): string =>
  `${START}${id} request ${bytes.replaceAll('\\', '\\\\').replaceAll('\n', '\\n').replaceAll(START, '\\s')}\n`

export function parseAnswers(output: string, isRaw: boolean): Answer[] {
  if (isRaw) return output === '' ? [] : [{ id: '-', value: Buffer.from(output, 'latin1'), isError: false }]
  return Array.from(output.matchAll(FRAME), ([, id = '', kind, escaped = '']) => {
    const payload = escaped.replace(/\\(.)/g, (_, letter: string) => UNESCAPED[letter] as string)
    const bytes = Buffer.from(payload, 'latin1')
    const value = kind === 'bytes' ? bytes : kind === 'json' ? parseExact(bytes.toString()) : bytes.toString()
    return { id, value, isError: kind === 'error' }
  })
}

export function valueOrRefusal(answer: Answer | undefined): unknown {
  if (answer?.isError) throw Object.assign(new Error(String(answer.value)), { code: 'contract_error' })
  return answer?.value
}

export function parseEvents(output: string): { topic: string; value: unknown; users?: string[] }[] {
  const lines = Buffer.from(output, 'latin1').toString().split('\n').slice(0, -1)
  return lines
    .filter((line) => !line.startsWith(RECORD_HEAD))
    .map((line) => {
      const [head = '', users, topic = ''] = /^(?:~(\S+) )?(\S+) /.exec(line) ?? []
      return {
        topic,
        value: parseExact(line.slice(head.length)),
        ...(users !== undefined && { users: users.split(',') })
      }
    })
}
