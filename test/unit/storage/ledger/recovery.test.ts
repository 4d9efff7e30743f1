import { dirname, join } from 'node:path'
import { describe, expect, it, onTestFinished } from 'vitest'
import { decodeGenesis, EMPTY_OUTPUTS_ROOT, encodeGenesis, ledgerHashOf } from '../../../../src/base/codec/index.ts'
import type { Signer } from '../../../../src/base/crypto/index.ts'
import type { Hash, Ledger, LedgerHeader } from '../../../../src/base/model/index.ts'
import { WIRE } from '../../../../src/base/model/wire.ts'
import { exportLedgers, importLedgers, verifyExport } from '../../../../src/operator/backup/ledger-file.ts'
import {
  buildRecovery,
  checkClosedLedger,
  encodeLinkRecord,
  verifyChain
} from '../../../../src/storage/ledger/index.ts'
import { LedgerStore } from '../../../../src/storage/ledger/store.ts'
import { type Closed, certify, GENESIS, log, makeChain, makeDir, makeLedger, SIGNERS, USERS } from './chain.ts'

const SURVIVORS = SIGNERS.slice(0, 2)
const keysOf = (signers: Signer[]) => signers.map(({ publicKey }) => publicKey)
const RESULT = { status: 'ok', stateRoot: 'ab'.repeat(32), outputsRoot: EMPTY_OUTPUTS_ROOT } as const

const old = makeChain(6)
const last = (old[4] as Closed).ledger
const { ledger: recovery, certificate } = buildRecovery(last, GENESIS.config, RESULT, keysOf(SURVIVORS))
const config = recovery.config ?? GENESIS.config
const after = makeLedger(recovery)
const NAMED = new Set([recovery.hash])
const link = encodeLinkRecord(recovery, certificate, GENESIS.config.unl)

async function makePath(): Promise<string> {
  const dir = await makeDir()
  onTestFinished(dir.remove)
  return dir.path
}

async function open(path: string, recoveries: Hash[] = []): Promise<LedgerStore> {
  const store = await LedgerStore.open(path, { log, recoveries })
  onTestFinished(() => store.close())
  await store.putGenesis(GENESIS)
  return store
}

/** A store whose tip is the recovery. */
async function recovered(path: string): Promise<LedgerStore> {
  const store = await open(path, [recovery.hash])
  for (const closed of old.slice(0, 5)) await store.append(closed.ledger, closed.certificate)
  await store.append(recovery, certificate)
  return store
}

function altered(change: Partial<LedgerHeader>): { ledger: Ledger; certificate: typeof certificate } {
  const header = { ...recovery.header, ...change }
  const hash = ledgerHashOf(header)
  return { ledger: { ...recovery, header, hash }, certificate: { ...certificate, hash } }
}

describe('a recovery', () => {
  it('keeps the result and the config that the last execution asked for, with the new UNL', () => {
    const requested = { ...GENESIS.config, roundtimeMs: 77 }
    const { ledger } = buildRecovery(last, GENESIS.config, { ...RESULT, config: requested }, keysOf(SURVIVORS))
    expect(ledger.header).toMatchObject({ seq: 6, prevHash: last.hash, result: RESULT })
    const unl = keysOf(SURVIVORS).sort()
    expect(ledger.config).toEqual({ ...requested, unl, wireVersion: WIRE.recovery, recoveredAt: 6 })
  })

  it('has one hash for every order of the keys', () => {
    expect(buildRecovery(last, GENESIS.config, RESULT, keysOf(SURVIVORS).reverse()).ledger.hash).toBe(recovery.hash)
  })

  it('follows its ledger only where its hash is named', () => {
    expect(checkClosedLedger(recovery, certificate, last, GENESIS.config, NAMED)).toBeNull()
    expect(checkClosedLedger(recovery, certificate, last, GENESIS.config)).toContain(`--accept ${recovery.hash}`)
    const forged = buildRecovery(last, GENESIS.config, RESULT, keysOf(SIGNERS.slice(6)))
    expect(checkClosedLedger(forged.ledger, forged.certificate, last, GENESIS.config, NAMED)).toMatch(/is a recovery/)
  })

  it('cannot be moved onto another ledger, or be given other validators', () => {
    const other = makeLedger((old[3] as Closed).ledger)
    expect(checkClosedLedger(recovery, certificate, other, GENESIS.config, NAMED)).toMatch(/prevHash/)
    const moved = altered({ prevHash: other.hash })
    expect(checkClosedLedger(moved.ledger, moved.certificate, other, GENESIS.config, NAMED)).toMatch(/is a recovery/)
    const swapped = { ...recovery, config: { ...config, unl: keysOf(SIGNERS.slice(6)) } }
    expect(checkClosedLedger(swapped, certificate, last, GENESIS.config, NAMED)).toMatch(/config is not/)
  })

  it('carries no users and no votes, even under a hash that is named', () => {
    const full = { ...makeLedger(last, { config, users: USERS }) }
    const header = { ...full.header, support: 0, proposals: [] }
    const ledger = { ...full, header, hash: ledgerHashOf(header) }
    const unsigned = { ...certificate, hash: ledger.hash }
    expect(checkClosedLedger(ledger, unsigned, last, GENESIS.config, new Set([ledger.hash]))).toMatch(/the form/)
    expect(checkClosedLedger(recovery, certify(recovery), last, GENESIS.config, NAMED)).toMatch(/the form/)
  })

  it('cannot be undone by an ordinary ledger, or stand in a genesis', () => {
    const undoing = makeLedger(recovery, { config: GENESIS.config })
    expect(checkClosedLedger(undoing, certify(undoing, SURVIVORS), recovery, config, NAMED)).toMatch(/leaves out/)
    expect(() => decodeGenesis(encodeGenesis({ ...GENESIS, config }))).toThrow('names a recovery')
  })
})

describe('a recovered chain', () => {
  it('opens whole without the hash, and verifies only with it', async () => {
    const path = await makePath()
    await (await recovered(path)).close()
    const unnamed = await open(path)
    expect(unnamed.repaired()).toBeNull()
    expect(unnamed.tip().hash).toBe(recovery.hash)
    expect((await verifyChain(unnamed)).problem).toMatchObject({ seq: 6, what: expect.stringContaining('--recovery') })
    await unnamed.close()
    const named = await open(path, [recovery.hash])
    await named.append(after, certify(after, SURVIVORS))
    expect(await verifyChain(named)).toMatchObject({ ok: true, recoveries: [{ seq: 6, hash: recovery.hash }] })
  })

  it.each([1, 7, 8])('is exported from ledger %i, and passes only with the hash', async (from) => {
    const path = await makePath()
    const store = await recovered(path)
    const next = makeLedger(after)
    for (const ledger of [after, next]) await store.append(ledger, certify(ledger, SURVIVORS))
    const file = join(dirname(path), 'export')
    await exportLedgers(store, file, { from })
    await expect(verifyExport(file)).rejects.toThrow(`--recovery ${recovery.hash}`)
    await expect(importLedgers(await open(await makePath()), file)).rejects.toThrow('is a recovery')
    expect(await verifyExport(file, { recoveries: NAMED })).toMatchObject({ recoveries: [{ seq: 6 }] })
    const copy = await open(await makePath(), [recovery.hash])
    await importLedgers(copy, file)
    expect(await verifyChain(copy)).toMatchObject({ ok: true, lastSeq: 8 })
  })

  it('is no start without the hash, even if a liar leaves the recovery out', async () => {
    const store = await open(await makePath())
    const base = encodeLinkRecord(after, certify(after, SURVIVORS), config.unl)
    await expect(store.startFrom({ milestones: [link], base })).rejects.toThrow('is a recovery')
    // A lost validator was added again, so a quorum of the founders signs later ledgers.
    const returned = SIGNERS.slice(0, 3)
    const later = makeLedger(after, { config: { ...config, unl: keysOf(returned).sort() } })
    const posing = encodeLinkRecord(later, certify(later, returned), GENESIS.config.unl)
    await expect(store.startFrom({ milestones: [], base: posing })).rejects.toThrow('which is left out')
  })

  it('is no way back to the abandoned branch', async () => {
    const store = await recovered(await makePath())
    const { ledger, certificate: signed } = makeChain(3, (old[5] as Closed).ledger)[2] as Closed
    const base = encodeLinkRecord(ledger, signed, GENESIS.config.unl)
    await expect(store.skipTo({ milestones: [], base })).rejects.toThrow('are left out')
  })
})
