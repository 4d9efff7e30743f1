/** A node's question whether a request may enter a ledger. It comes as a read. protocols/messages.md has the format. */
import { Refusal } from './api.ts'
import { type Message, splitMessages } from './framing.ts'

// biome-ignore lint/suspicious/noControlCharactersInRegex: the question begins as a frame does
const GATE_QUESTION = /^\x1e([0-9a-f]{32}) gate (message|input) /

export const NOT_ADMITTED = 'you may not send this request'

/** Returns the message to be judged, under the question's id. Returns null for any other read. */
export function openGateQuestion(input: string): Message | null {
  const [head, id = '', form] = GATE_QUESTION.exec(input) ?? []
  if (head === undefined) return null
  const body = input.slice(head.length)
  const [first = { payload: '' }] = form === 'input' ? splitMessages(body) : [{ payload: body }]
  return { id, payload: first.payload }
}

/** Only a deliberate refusal becomes text. Any other error is no verdict, and leaves the request to the handler. */
export async function verdictOf(judge: () => Promise<unknown>): Promise<true | string> {
  try {
    await judge()
    return true
  } catch (error) {
    if (error instanceof Refusal) return error.message.toWellFormed()
    throw error
  }
}
