import { dirname, join } from 'node:path'
import { describe, expect, it, onTestFinished } from 'vitest'
import { encodeGenesis, encodeLedgerRecord, genesisLedger } from '../../../../src/base/codec/index.ts'
import { LedgersRequest } from '../../../../src/base/codec/pb/sync.ts'
import type { Signer } from '../../../../src/base/crypto/index.ts'
import type { Genesis, Ledger } from '../../../../src/base/model/index.ts'
import { fetchStart } from '../../../../src/engine/peers/start-records.ts'
import { JOIN_SERVICES } from '../../../../src/network/fetch/service-names.ts'
import type { Network } from '../../../../src/network/index.ts'
import { writeArchive } from '../../../../src/operator/backup/archive.ts'
import { importLedgers, verifyExport } from '../../../../src/operator/backup/ledger-file.ts'
import { LEDGER_FRAMES } from '../../../../src/operator/backup/ledger-frames.ts'
import { encodeLinkRecord, verifyChain } from '../../../../src/storage/ledger/index.ts'
import { LedgerStore } from '../../../../src/storage/ledger/store.ts'
import { turnOf } from '../../../helpers/slow-sources.ts'
import { certify, GENESIS, log, makeConfig, makeDir, makeLedger, SIGNERS } from './chain.ts'

/** Ledger 1 replaces the founders by the members. Beside the true ledger 3, an orphan got some votes and never closed. */
function makeScene(founders: Signer[], members: Signer[]) {
  const genesis: Genesis = { ...GENESIS, config: makeConfig(founders) }
  const config = makeConfig(members)
  const ledgers = [genesisLedger(genesis)]
  for (let seq = 1; seq <= 9; seq++)
    ledgers.push(makeLedger(ledgers[seq - 1] as Ledger, { config: seq === 1 ? config : null }))
  const at = (seq: number) => ledgers[seq] as Ledger
  const orphan = makeLedger(at(2), { timeMs: at(3).header.timeMs + 1 })
  return {
    genesis,
    config,
    at,
    orphan,
    milestone: encodeLinkRecord(at(1), certify(at(1), founders), genesis.config.unl),
    link: (seq: number) => encodeLinkRecord(at(seq), certify(at(seq), members), config.unl),
    whole: (seq: number) => encodeLedgerRecord(at(seq), certify(at(seq), members), config.unl),
    /** The liar attaches the config in force, so that the ledger poses as the milestone which follows the genesis. */
    pose: (ledger: Ledger, voters: Signer[]) =>
      encodeLinkRecord({ ...ledger, config }, certify(ledger, voters), genesis.config.unl)
  }
}

async function open(genesis: Genesis): Promise<{ store: LedgerStore; file: string }> {
  const dir = await makeDir()
  const store = await LedgerStore.open(dir.path, { log })
  onTestFinished(async () => {
    await store.close()
    await dir.remove()
  })
  await store.putGenesis(genesis)
  return { store, file: join(dirname(dir.path), 'export') }
}

async function writeExport(file: string, genesis: Genesis, base: Uint8Array, next?: Uint8Array): Promise<void> {
  await writeArchive(file, 'ledgers', async (archive) => {
    await archive.write(LEDGER_FRAMES.genesis, encodeGenesis(genesis))
    await archive.write(LEDGER_FRAMES.base, base)
    if (next !== undefined) await archive.write(LEDGER_FRAMES.ledger, next)
  })
}

/** Fetches a start from a peer that has these records. */
function fetchFrom(start: Uint8Array[], ledgers: Record<number, Uint8Array>) {
  const network = {
    async *requestStream(_peer: string, service: string, request: Uint8Array) {
      if (service === JOIN_SERVICES.start) return yield* start
      const record = ledgers[LedgersRequest.decode(request).from]
      if (record !== undefined) yield record
    }
  } as unknown as Network
  return fetchStart(network, turnOf('11'.repeat(32)), 1)
}

describe('a ledger that never closed, with the one precommit of the lone founder', () => {
  const founder = SIGNERS.slice(0, 1)
  const { genesis, orphan, pose } = makeScene(founder, SIGNERS.slice(0, 4))
  const base = pose(orphan, founder)

  it('is no start', async () => {
    const { store } = await open(genesis)
    await expect(store.startFrom({ milestones: [], base })).rejects.toThrow('changes of the config are left out')
    expect(store.tip().seq).toBe(0)
  })

  it('is no base of an export', async () => {
    const { store, file } = await open(genesis)
    await writeExport(file, genesis, base)
    await expect(verifyExport(file)).rejects.toMatchObject({ code: 'not-proven' })
    await expect(importLedgers(store, file)).rejects.toMatchObject({ code: 'not-proven' })
  })
})

describe('a ledger that never closed, whose header would fit the four founders of a network of five', () => {
  const founders = SIGNERS.slice(0, 4)
  const { genesis, config, at, orphan, pose, milestone, link, whole } = makeScene(founders, SIGNERS.slice(0, 5))
  const base = pose(orphan, founders.slice(0, 3))

  it('is no start, since no ledger follows it', async () => {
    const { store } = await open(genesis)
    await expect(fetchFrom([base], {})).rejects.toThrow('lacks ledger 4')
    const child = makeLedger(orphan)
    const forged = encodeLedgerRecord(child, certify(child, SIGNERS.slice(4, 5)), config.unl)
    for (const next of [whole(4), forged]) {
      const start = await fetchFrom([base], { 4: next })
      if (start === null) throw new Error('no start was fetched')
      await expect(store.startFrom(start)).rejects.toThrow('must show that ledger 3 was closed')
      await expect(store.skipTo(start)).rejects.toThrow('must show that ledger 3 was closed')
    }
    expect(store.tip().seq).toBe(0)
    await store.startFrom({ milestones: [milestone], base: link(3), next: whole(4) })
    expect(store.tip().hash).toBe(at(3).hash)
  })

  it('is no base for the ledgers of an export', async () => {
    const { file } = await open(genesis)
    await writeExport(file, genesis, base, whole(4))
    await expect(verifyExport(file)).rejects.toThrow('is not the previous ledger')
  })

  it('does not keep a true start out, where it stands in place of the true milestone', async () => {
    const { store } = await open(genesis)
    await store.startFrom({ milestones: [base], base: link(5), next: whole(6) })
    await store.skipTo({ milestones: [milestone], base: link(8), next: whole(9) })
    expect(store.tip().hash).toBe(at(8).hash)
    expect(await verifyChain(store)).toMatchObject({ ok: true })
  })
})
