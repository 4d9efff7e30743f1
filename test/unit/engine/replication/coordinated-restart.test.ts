import { pino } from 'pino'
import { expect, it } from 'vitest'
import { encodeRequestBatch, REQUEST_BATCH } from '../../../../src/base/codec/request-batch.ts'
import { createKeyPair, taggedHash } from '../../../../src/base/crypto/index.ts'
import type { Ledger } from '../../../../src/base/model/index.ts'
import { CoordinatedRestart, type CoordinatedRestartOptions } from '../../../../src/engine/run/coordinated-restart.ts'

const networkId = 'aa'.repeat(32)
const PROPOSAL = '07'.repeat(32)
const SALTED = { seq: 5, timeMs: 1000, proposals: [PROPOSAL], isSalted: true }

interface Batch {
  user: string
  content: Uint8Array
}

/** A node whose last ledger has this header. */
function open(header: { seq: number }) {
  const offered: Batch[] = []
  const offer = ({ user, content }: Batch) => ({ status: 'queued', id: offered.push({ user, content }) })
  const start = new CoordinatedRestart({
    networkId,
    runner: { needsCoordinatedRestart: true },
    ledgers: { tip: () => header, header: async () => header },
    users: { batches: { offer } },
    signal: new AbortController().signal,
    log: pino({ level: 'silent' })
  } as unknown as CoordinatedRestartOptions)
  const findDue = (batch: Batch | null, seq = header.seq + 1, timeMs = 2000) =>
    start.findDue({ header: { seq, timeMs }, inputs: batch ? [{ kind: 'batch', ...batch }] : [] } as unknown as Ledger)
  const isDue = async (...ledger: Parameters<typeof findDue>) => (await findDue(...ledger)) !== undefined
  return { start, offered, findDue, isDue }
}

/** Follows protocols/agreed-world.md, as anybody can who knows a ledger's proposals. */
function makeBatch({ seq, proposals }: { seq: number; proposals: string[] }, expiryMs: number): Batch {
  const secret = taggedHash('hp-p2p/ledger-secret/1', Buffer.from(proposals.join(''), 'hex'))
  const keys = createKeyPair(Buffer.from(taggedHash('hp-p2p/common-start/1', Buffer.from(secret, 'hex')), 'hex'))
  const messages = [Buffer.from(`hp-p2p common start ${String(seq).padStart(16, '0')}`)]
  const nonce = new Uint8Array(REQUEST_BATCH.nonceBytes)
  return { user: keys.publicKey, content: encodeRequestBatch({ networkId, expiryMs, nonce, isRaw: false, messages }) }
}

it('restarts the server for the batch that a node makes', async () => {
  const { start, offered, isDue } = open(SALTED)
  await start.ask(SALTED.seq)
  expect(offered).toEqual([makeBatch(SALTED, 61_000)])
  expect(await isDue(offered[0] as Batch)).toBe(true)
})

it('runs the timers in the one restart that is asked for, also if that has had to wait', async () => {
  const { start, offered, findDue } = open(SALTED)
  await start.offer('timers')
  const common = makeBatch(SALTED, 61_000)
  for (let seq = 10; seq < 16; seq++) expect(await findDue(common, seq)).toBe('common')
  expect(await findDue(offered[0] as Batch, 16)).toBeUndefined()
  expect([await findDue(common, 17, 60_000), await findDue(common, 18, 60_001)]).toEqual(['timers', 'common'])
})

it('asks once after its own restart, when it has caught up', async () => {
  const { start, offered } = open(SALTED)
  const execute = (seq: number, timeMs: number) => start.askOnArrival({ seq, timeMs } as Ledger['header'])
  await execute(5, 1000)
  start.noteArrival(1000)
  await execute(5, 999)
  await execute(4, 1000)
  expect(offered).toEqual([])
  await execute(5, 1000)
  await execute(5, 1000)
  expect(offered).toEqual([makeBatch(SALTED, 61_000)])
})

it('does not ask after its own restart if all nodes have restarted while it caught up', async () => {
  const { start, offered, isDue } = open(SALTED)
  start.noteArrival(1000)
  expect(await isDue(makeBatch(SALTED, 61_000))).toBe(true)
  await start.askOnArrival({ seq: 5, timeMs: 1000 } as Ledger['header'])
  expect(offered).toEqual([])
})

it.each([
  ['ledger 0 or a recovery', []],
  ['a ledger from before the salts', [PROPOSAL]]
])('takes no key from %s, whose proposals users know', async (_, proposals) => {
  const header = { seq: 0, timeMs: 1000, proposals }
  const { start, offered, isDue } = open(header)
  expect(await isDue(makeBatch(header, 61_000))).toBe(false)
  await start.ask(0)
  expect(offered).toEqual([])
})

it('does not obey a former operator, who knows only old secrets', async () => {
  expect(await open(SALTED).isDue(makeBatch(SALTED, 3_600_000))).toBe(false)
})

it("does not obey a user who copies a node's message", async () => {
  expect(await open(SALTED).isDue({ ...makeBatch(SALTED, 61_000), user: createKeyPair().publicKey })).toBe(false)
})

it('obeys a lying node six times a minute, and keeps a further request for the next minute', async () => {
  const { isDue } = open(SALTED)
  const starts = new Set<number>()
  // Each ledger is executed twice, as after a result that has differed.
  for (let seq = 10; seq < 30; seq += 0.5) {
    if (await isDue(makeBatch(SALTED, 61_000), Math.floor(seq))) starts.add(Math.floor(seq))
  }
  expect([...starts]).toEqual([10, 11, 12, 13, 14, 15])
  expect([await isDue(null, 30, 60_000), await isDue(null, 31, 60_001)]).toEqual([true, false])
})

it('asks only a few times in a row', async () => {
  const { start, offered } = open(SALTED)
  for (let count = 0; count < 20; count++) await start.ask(SALTED.seq)
  expect(offered).toHaveLength(6)
})
