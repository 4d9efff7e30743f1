import type { PublicKey, UserOutput } from '../../../src/base/model/index.ts'
import type { Execution } from '../../../src/contract/index.ts'
import { type ContractFiles, type ContractResult, runContract } from './contract.ts'

/** A request that is about to run or to be refused. */
export interface Begun {
  user: PublicKey
  /** Of the user among the sorted keys. */
  place: number
  index: number
  text: string
  isStopped: boolean
}

const FRAME_START = '\x1e'

/** The messages in one input: the payloads of its frames, or else the whole. */
export function messagesIn(input: Uint8Array): string[] {
  const text = Buffer.from(input).toString()
  if (!text.startsWith(FRAME_START)) return [text]
  const frames = text.split(FRAME_START).slice(1)
  return frames.map((frame) => frame.slice(frame.indexOf(' request ') + ' request '.length, -1))
}

/**
 * The same contract for a program that knows messages and stops. It yields each request before it runs it, `over` after
 * the last one, and nothing between its writes. Time and noise are the runner's, so this stays deterministic.
 */
export function* runMarkedContract(
  files: ContractFiles,
  execution: Execution
): Generator<Begun | 'over' | undefined, ContractResult> {
  const { seq, users, order, stopped = [] } = execution
  const outputs: UserOutput[] = []
  let hasBomb = false
  for (const place of order ?? users.keys()) {
    const { key: user, inputs } = users[place] as Execution['users'][number]
    const answers: string[] = []
    for (const [index, text] of inputs.flatMap(messagesIn).entries()) {
      const stop = stopped.find((each) => each.user === user && each.first <= index && index <= each.last)
      yield { user, place, index, text, isStopped: stop !== undefined }
      if (stop !== undefined) {
        answers.push(`${seq} error: ${stop.reason}`)
        continue
      }
      hasBomb ||= text.startsWith('bomb')
      const result = yield* runContract(files, { ...execution, users: [{ key: user, inputs: [Buffer.from(text)] }] })
      if (result.status === 'failed' || text.startsWith('hang')) return { status: 'failed' }
      answers.push(...result.outputs.map(({ content }) => Buffer.from(content).toString()))
    }
    if (answers.length > 0) outputs.push({ user, content: Buffer.from(answers.join(',')) })
  }
  yield 'over'
  return hasBomb ? { status: 'failed' } : { status: 'ok', outputs: outputs.sort((a, b) => (a.user < b.user ? -1 : 1)) }
}
