import { randomBytes } from 'node:crypto'
import { expect, it } from 'vitest'
import { decodeRequestBatch } from '../../../src/base/codec/request-batch.ts'
import { CallLine } from '../../../src/client/calls/line.ts'
import { type ClientErrorCode, HotPocketClientError, withTicket } from '../../../src/client/errors.ts'
import { Uploader } from '../../../src/client/files/uploader.ts'
import { type Carry, connect, PaperNodes, silence } from './paper-nodes.ts'

const FILE = new Uint8Array(10)
const certain = (code: ClientErrorCode, message: string = code) => new HotPocketClientError(code, message)
const uncertain = (code: ClientErrorCode) => withTicket(certain(code), () => 'ticket')

/** @param replies what the first attempts at each step end with */
function start(replies: Record<string, unknown[]>) {
  const steps: string[] = []
  const uploader = new Uploader(new CallLine(() => false), async (message, { onTicket }) => {
    const step = Buffer.from(message).toString().split(' ')[2] as string
    steps.push(step)
    onTicket?.(step)
    const reply = replies[step]?.shift() ?? { begin: { received: 0 }, piece: { received: 10 } }[step] ?? 'done'
    if (reply instanceof Error) throw reply
    return await reply
  })
  const upload = (options = {}) =>
    uploader.upload(FILE, '', options).catch(({ code, ticket }: HotPocketClientError) => `${code} ${ticket}`)
  return { steps, upload }
}

it.each<[string, Record<string, unknown[]>, string, string]>([
  ['repeats a piece of unknown outcome', { piece: [uncertain('unknown_outcome')] }, 'done', 'begin piece piece end'],
  ['renews an end without effect', { end: [certain('no_effect')] }, 'done', 'begin piece end end'],
  [
    'never renews an end of unknown outcome',
    { end: [uncertain('unknown_outcome')] },
    'unknown_outcome ticket',
    'begin piece end'
  ],
  ["gives no piece's ticket", { piece: [uncertain('timeout')] }, 'no_effect undefined', 'begin piece cancel'],
  ['frees its place when aborted', { piece: [uncertain('aborted')] }, 'aborted undefined', 'begin piece cancel'],
  ['notices a lost piece', { piece: [{ received: 0 }] }, 'bad_answer undefined', 'begin piece cancel'],
  ['sends no byte that should be sealed', { begin: [{ sealed: true }] }, 'contract_error undefined', 'begin cancel'],
  ['stops at a contract that echoes', { begin: [FILE] }, 'unsupported undefined', 'begin'],
  [
    'names an old library',
    { begin: [certain('contract_error', 'the message is not UTF-8')] },
    'unsupported undefined',
    'begin'
  ]
])('an upload %s', async (_, replies, result, expected) => {
  const { steps, upload } = start(replies)
  expect([await upload(), steps.join(' ')]).toEqual([result, expected])
})

it('an upload hands out only the tickets of its last step', async () => {
  const tickets: string[] = []
  await start({ end: [certain('no_effect')] }).upload({ onTicket: (ticket: string) => tickets.push(ticket) })
  expect(tickets).toEqual(['end', 'end'])
})

it('an upload that waits for its turn can be aborted', async () => {
  let finish = (_: string): void => {}
  const { upload } = start({ end: [new Promise((resolve) => (finish = resolve))] })
  const abort = new AbortController()
  const [first, second, third] = [upload(), upload({ signal: abort.signal }), upload()]
  abort.abort()
  expect(await second).toBe('aborted undefined')
  finish('first')
  expect([await first, await third]).toEqual(['first', 'done'])
})

it.each([
  ['lost', false],
  ['stored', true]
])('an upload goes on at a node that takes less, after its first piece was %s', async (_, isStored) => {
  let stored = Buffer.alloc(0)
  const stepOf = ({ content }: Parameters<Carry>[0]) => {
    const message = Buffer.from(decodeRequestBatch(content).messages[0] as Uint8Array)
    const [, , verb, number] = message.toString('latin1', 0, message.indexOf('\n')).split(' ')
    return { verb, offset: Number(number), bytes: message.subarray(message.indexOf('\n') + 1) }
  }
  const contract: Carry = (submission) => {
    const { verb, offset, bytes } = stepOf(submission)
    if (verb === 'piece' && offset === stored.length) stored = Buffer.concat([stored, bytes])
    const payload = Buffer.from(JSON.stringify({ received: stored.length }))
    return { status: 'answered', seq: 1, answers: [{ kind: 'json', payload }] }
  }
  const nodes = new PaperNodes()
  const large = await nodes.start((submission) => {
    if (stepOf(submission).verb === 'begin') return contract(submission)
    if (isStored) void contract(submission)
    void large.server.stop()
    return silence()
  })
  // The other node takes less still, so the first piece fits nowhere.
  const small = await Promise.all([8192, 8000].map((inputBytes) => nodes.start(contract, { inputBytes })))
  const file = randomBytes(80_000)
  await (await connect([large, ...small])).upload(file)
  expect(stored.equals(file)).toBe(true)
})
