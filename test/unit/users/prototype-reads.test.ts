import { setImmediate as settle } from 'node:timers/promises'
import { expect, it, vi } from 'vitest'
import { createPrototypeProtocol, ReadError } from '../../../src/users/index.ts'
import type { ReadOptions } from '../../../src/users/reads/types.ts'

const TAG = 'c4'.repeat(16)
const HELO = { type: 'helo', challenge: 'c', pubkey: 'ab'.repeat(32), timestamp: 1, sig: 'ab'.repeat(64) }

type Read = (user: string, content: Uint8Array, signal: AbortSignal) => Promise<Uint8Array[]>

function connect(readTag: unknown, read: Read = async (_, content) => [content, new Uint8Array()], more = {}) {
  const sent: Buffer[] = []
  const link = {
    challenge: HELO.challenge,
    address: '127.0.0.1',
    signal: new AbortController().signal,
    authenticate: () => true,
    count: vi.fn(),
    takeInput: vi.fn(),
    rest: vi.fn(),
    hurry: vi.fn(),
    reportTransfers: () => {},
    setListening: vi.fn(),
    close: vi.fn(),
    send: (data: Uint8Array) => sent.push(Buffer.from(data)) > 0
  }
  const readWithSeq = vi.fn(
    async (user: string, content: Uint8Array, signal: AbortSignal, { after = 0 }: ReadOptions = {}) => ({
      outputs: await read(user, content, signal),
      seq: after + 1
    })
  )
  const session = createPrototypeProtocol({ isEnabled: true, toldSeq: 9, readWithSeq }).open(link)
  session.receiveHandshake(Buffer.from(JSON.stringify({ ...HELO, readTag, ...more })), false)
  const send = async (hex: string) => settle(session.receive(Buffer.from(hex, 'hex'), true))
  return { link, sent, send, session }
}

it('answers a tagged message, and takes every other for an input', async () => {
  const { link, sent, send } = connect(TAG)
  expect(JSON.parse(String(sent.shift()))).toMatchObject({ notice: 'reads', concurrent: 64 })
  for (const hex of [`${TAG}00000007beef`, TAG.slice(2), '']) await send(hex)
  expect(sent.map((data) => data.toString('hex'))).toEqual([
    [TAG, '00000007', '00', '00000002beef', '00000000'].join('')
  ])
  expect(link.takeInput).toHaveBeenCalledTimes(2)
  expect(link.count).not.toHaveBeenCalled()
  await send(`${TAG}00`)
  expect(link.close).toHaveBeenCalledWith(4000, expect.stringContaining('id'))
})

it.each([undefined, '', 'c4', true])('knows no reads with the tag %j', async (tag) => {
  const { link, sent, send } = connect(tag)
  await send(`${TAG}00000007`)
  expect([sent, link.takeInput.mock.calls.length]).toEqual([[], 1])
})

it('says why a read is refused, and counts it as a message', async () => {
  const { link, sent, send } = connect(TAG, () => Promise.reject(new ReadError('busy', 'why')))
  await send(`${TAG}00000007`)
  expect(String(sent[1]?.subarray(20))).toBe('\x01{"code":"busy","reason":"why"}')
  expect(link.count).toHaveBeenCalledOnce()
})

const position = (seq: number) => `${TAG}ffffffff${seq.toString(16).padStart(16, '0')}`

it('takes the position of a user, and names its own before a newer answer or output', async () => {
  const { link, sent, send, session } = connect(TAG, async () => [], { positions: true })
  expect(JSON.parse(String(sent.shift()))).toMatchObject({ notice: 'reads', positions: true })
  for (const hex of [position(4), `${TAG}00000007`, `${TAG}00000008`]) await send(hex)
  for (const byte of [1, 2]) session.sendOutput(Uint8Array.of(byte), false)
  const expected = [position(5), `${TAG}0000000700`, `${TAG}0000000800`, position(9), '01', '02']
  expect(sent.map((data) => data.toString('hex'))).toEqual(expected)
  expect(link.count).not.toHaveBeenCalled()
})

it('counts positions that no read follows, and refuses a malformed one', async () => {
  const { link, send } = connect(TAG, undefined, { positions: true })
  for (const seq of [1, 2, 3]) await send(position(seq))
  expect(link.count).toHaveBeenCalledTimes(2)
  await send(`${position(1)}00`)
  expect(link.close).toHaveBeenCalledWith(4000, expect.stringContaining('position'))
})
