import { setImmediate as settle } from 'node:timers/promises'
import { expect, it, vi } from 'vitest'
import { encodeRequestBatch } from '../../../src/base/codec/request-batch.ts'
import { RequestCalls } from '../../../src/users/index.ts'
import type { Outcome, Submission } from '../../../src/users/requests/types.ts'
import type { ProtocolLink } from '../../../src/users/server/user-protocol.ts'
import { CALLS_PER_CONNECTION, OpenCalls } from '../../../src/users/websocket/calls.ts'

const TAG = 'c4'.repeat(16)
const NETWORK = '0f'.repeat(32)
const TERMS = { networkId: NETWORK, timeMs: 9, signedOnly: false }
const LIMITS = { inputBytes: 1000, messageBytes: 1000 }

function batchOf(count: number): string {
  const messages = Array.from({ length: count }, () => Uint8Array.of(1))
  const parts = { networkId: NETWORK, expiryMs: 1, nonce: new Uint8Array(16), isRaw: false, messages }
  return 'ab'.repeat(64) + Buffer.from(encodeRequestBatch(parts)).toString('hex')
}

function connect(outcome?: Outcome) {
  const [sent, got, closing] = [[] as Buffer[], [] as Submission[], new AbortController()]
  const send = (data: Uint8Array) => sent.push(Buffer.from(data)) > 0
  const link = { address: '192.0.2.1', signal: closing.signal, count: vi.fn(), close: vi.fn(), send }
  const submit = (submission: Submission) =>
    new Promise<Outcome>((resolve) => void (got.push(submission) && outcome && resolve(outcome)))
  const services = [new RequestCalls({ submit }, () => ({ ...TERMS, ...LIMITS, fits: () => 1024 }))]
  const calls = new OpenCalls(link as unknown as ProtocolLink, services, 'ab'.repeat(32), Buffer.from(TAG, 'hex'))
  const call = (id: number, hex: string) => calls.take(Buffer.from(TAG + id.toString(16).padStart(8, '0') + hex, 'hex'))
  const refusals = () => sent.map((reply) => JSON.parse(String(reply.subarray(21))).code)
  return { link, sent, got, closing, calls, call, refusals }
}

it('answers a batch in the bytes of the protocol, and counts it once', async () => {
  const answers = [{ kind: 'bytes' as const, payload: Uint8Array.of(0xbe) }, null]
  const { link, sent, got, calls, call } = connect({ status: 'answered', seq: 5, answers })
  expect(calls.notice).toMatchObject({ kinds: ['request'], network: NETWORK, batchBytes: 914, batchMessages: 1024 })
  call(7, `0100${batchOf(2)}`)
  await settle()
  const parts = [TAG, '00000007', '00', '0000000000000005', '0300000001be', '0000000000']
  expect(sent.map((reply) => reply.toString('hex'))).toEqual([parts.join('')])
  expect(got).toMatchObject([{ origin: '192.0.2.1', wantsReceipts: false }])
  expect(link.count).toHaveBeenCalledOnce()
})

it('refuses and counts calls that are malformed or unknown', () => {
  const { link, got, call, refusals } = connect()
  for (const hex of ['01', `0102${batchOf(1)}`, `0100${batchOf(1)}00`, '09']) call(1, hex)
  // Only the fifth cancellation lacks a call that has paid for it.
  for (let left = 5; left > 0; left--) call(1, '00')
  expect(refusals()).toEqual(['malformed', 'malformed', 'malformed', 'unknown_kind'])
  expect([got.length, link.count.mock.calls.length]).toEqual([0, 5])
})

it('bounds the open calls, and ends them when they are cancelled or the connection closes', () => {
  const { link, got, closing, call, refusals } = connect()
  const body = `0100${batchOf(1)}`
  for (let id = 0; id <= CALLS_PER_CONNECTION; id++) call(id, body)
  call(0, '00')
  call(0, body)
  expect([refusals(), got.length]).toEqual([['busy'], CALLS_PER_CONNECTION + 1])
  expect(got.filter(({ signal }) => signal.aborted)).toEqual([got[0]])
  call(1, body)
  call(1, '')
  expect(link.close.mock.calls.map(([code]) => code)).toEqual([4000, 4000])
  closing.abort()
  expect(got.every(({ signal }) => signal.aborted)).toBe(true)
})
