import { pino } from 'pino'
import { expect, it } from 'vitest'
import { CONFIG_RANGES } from '../../../../src/base/codec/limits.ts'
import { createKeyPair } from '../../../../src/base/crypto/index.ts'
import type { ConsensusConfig } from '../../../../src/base/model/index.ts'
import { applyPatch } from '../../../../src/contract/hotpocket/patch.ts'
import {
  LedgerQueries,
  type LedgerQueriesOptions,
  QUERY_LIMITS
} from '../../../../src/users/hotpocket/service/ledger-queries.ts'

const HASH = '01'.repeat(32)
const numbers = Object.fromEntries(Object.entries(CONFIG_RANGES).map(([name, range]) => [name, range.default]))
const BASE = { ...numbers, unl: [createKeyPair().publicKey], interface: 'hotpocket' } as ConsensusConfig
const configOf = (mode: string) => applyPatch(BASE, { bin_path: 'contract', consensus: { mode } }).config

/** Returns a function that asks for the inputs of a ledger with one input. */
function open(content: Buffer, modeThen = 'public', modeNow = 'public', kind: object = { kind: 'unsigned' }) {
  const header = { seq: 5, timeMs: 1, prevHash: HASH, result: { stateRoot: HASH, configHash: HASH, outputsRoot: HASH } }
  const ledger = { header, hash: HASH, users: [HASH], inputs: [{ ...kind, user: HASH, id: HASH, content }] }
  const { signal } = new AbortController()
  const queries = new LedgerQueries({
    ledgers: { get: async () => ({ ledger }), configAt: async () => configOf(modeThen) },
    chain: { agreed: configOf(modeNow) },
    log: pino({ level: 'silent' }),
    signal
  } as unknown as LedgerQueriesOptions)
  return (user: string, inputs = true) =>
    new Promise((reply) => queries.add({ user, signal, reply, query: { id: '', seq: 5, inputs, outputs: false } }))
}

it.each([
  ['public', 'public', 6],
  ['private', 'public', 0],
  ['public', 'private', 0]
])('of an input sent in %s mode, a stranger in %s mode sees %i bytes', async (then, now, length) => {
  expect(await open(Buffer.from('secret'), then, now)('stranger')).toHaveProperty('0.inputs.0.blob.length', length)
})

it('shows no hash of a batch without a nonce that would confirm a guess of its content', async () => {
  const ask = async (nonce: string, signature: number) => {
    const batch = { nonce, signature: Buffer.alloc(64, signature) }
    const [ledger] = (await open(Buffer.alloc(1), 'private', 'private', { kind: 'batch', batch })('stranger')) as [
      { input_hash: Buffer; inputs: [{ hash: Buffer }] }
    ]
    return [ledger.inputs[0].hash, ledger.input_hash].map((hash) => hash.toString('hex'))
  }
  expect((await ask('07'.repeat(16), 1))[0]).toBe(HASH)
  const [one, other] = [await ask('00'.repeat(16), 1), await ask('00'.repeat(16), 2)]
  expect(new Set([...one, ...other, HASH]).size).toBe(5)
})

it("shows nothing of an HTTP request to somebody who has only its Idempotency-Key, and so its user's key", async () => {
  const [claim, result] = ['09'.repeat(32), { status: 'ok', stateRoot: HASH, configHash: HASH, outputsRoot: HASH }]
  const ask = async (batch: object) => {
    const input = { kind: 'batch', user: HASH, id: HASH, content: Buffer.from('password'), batch }
    const ledger = { header: { seq: 5, timeMs: 1, prevHash: HASH, result }, hash: HASH, users: [HASH], inputs: [input] }
    const [config, { signal }] = [{ ...BASE, interface: undefined }, new AbortController()]
    const getOutputs = async () => [{ user: HASH, content: Buffer.from('session') }]
    const queries = new LedgerQueries({
      ledgers: { get: async () => ({ ledger }), configAt: async () => config, getOutputs },
      chain: { agreed: config },
      log: pino({ level: 'silent' }),
      signal
    } as unknown as LedgerQueriesOptions)
    const query = { id: '', seq: 5, inputs: true, outputs: true }
    return await new Promise((reply) => queries.add({ user: HASH, signal, reply, query }))
  }
  const nonce = '07'.repeat(16)
  expect(await ask({ nonce })).toMatchObject([
    { inputs: [{ blob: { length: 8 } }], outputs: [{ blobs: { length: 1 } }] }
  ])
  expect(await ask({ nonce, claim })).toMatchObject([
    {
      inputs: [{ blob: { length: 0 }, hash: Buffer.from(claim, 'hex') }],
      outputs: [{ blobs: [], hash: Buffer.alloc(32) }]
    }
  ])
})

it('an answer that would be too large fails', async () => {
  const ask = open(Buffer.alloc(QUERY_LIMITS.blobBytes + 1))
  expect([await ask('user'), await ask('user', false)]).toMatchObject([null, [{ seq_no: 5 }]])
})

it("a flood loses its own queries, and another user's query passes it", async () => {
  const ask = open(Buffer.alloc(1))
  const flood = Array.from({ length: QUERY_LIMITS.waiting + 10 }, () => ask('flood', false))
  expect(await Promise.race([ask('other'), flood[5]])).toHaveProperty('0.inputs')
  expect((await Promise.all(flood)).filter((results) => results === null)).toHaveLength(10)
})
