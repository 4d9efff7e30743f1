/** A validator that loses its journal and then its latest ledgers, through the node's own start, store and driver. */
import { mkdtemp, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { expect, it, onTestFinished, vi } from 'vitest'
import { Signer } from '../../../../src/base/crypto/index.ts'
import { contractPaths, createContractDir, loadConfig } from '../../../../src/config/index.ts'
import { Lifecycle } from '../../../../src/engine/lifecycle/lifecycle.ts'
import { openDisk } from '../../../../src/engine/replication/disk.ts'
import { ConsensusDriver } from '../../../../src/engine/replication/driver/consensus-driver.ts'
import { createJournalTrust } from '../../../../src/engine/replication/driver/journal-note.ts'
import { ProposalPool } from '../../../../src/engine/replication/driver/proposal-pool.ts'
import { KEYS } from '../../../../src/storage/ledger/keys.ts'
import { LedgerDb } from '../../../../src/storage/ledger/leveldb/db.ts'
import { LedgerStore } from '../../../../src/storage/ledger/store.ts'
import { IDLE_PARTNERS } from '../../../helpers/driver-parts.ts'
import { TRUE } from '../../../helpers/needs.ts'
import { quickDir } from '../../../helpers/quick-dir.ts'
import { certify, log, makeConfig, makeLedger, SIGNERS } from '../../../unit/storage/ledger/chain.ts'

const START_MS = Date.UTC(2026, 0, 1)

async function makeNode(): Promise<string> {
  const parent = await mkdtemp(join(quickDir(), 'hp-loss-'))
  onTestFinished(() => rm(parent, { recursive: true }))
  const dir = join(parent, 'node')
  await createContractDir(dir, { binary: TRUE, extra: { sandbox: 'off' } })
  return dir
}

async function start(dir: string, lifecycle = new Lifecycle(dir, log)) {
  const config = await loadConfig(dir)
  const signer = new Signer(config.keys)
  onTestFinished(() => lifecycle.stop())
  const disk = await openDisk({ ...config, consensus: makeConfig([signer, ...SIGNERS.slice(0, 3)]) }, log, lifecycle)
  const pool = new ProposalPool({ ...disk, signer, log, inputBytes: () => 1024, fetch: async () => [] })
  const peers = { relaysGossip: false, publish: () => {}, repeatTo: () => {} }
  const approvals = { own: [], hear: () => {} }
  const options = { ...disk, signer, log, lifecycle, pool, peers, approvals, maxGossipBytes: 1024 }
  const driver = await ConsensusDriver.create(options, disk.journalRecords)
  lifecycle.onStop('consensus', () => driver.stop())
  disk.chain.follow('persist', createJournalTrust(disk, driver, log))
  driver.connect(IDLE_PARTNERS)
  driver.start()
  /** Takes the others' ledgers, which are 25 s apart. Returns the first on which the validator may vote. */
  const followUntilVoting = async (): Promise<number> => {
    while (!driver.mayVote) {
      const timeMs = START_MS + 25_000 * driver.seq
      vi.mocked(Date.now).mockReturnValue(Math.max(Date.now(), timeMs))
      const ledger = makeLedger((await disk.ledgers.link(driver.tip.seq))!, { timeMs })
      await driver.certified(ledger, certify(ledger))
      expect(driver.tip.hash).toBe(ledger.hash)
    }
    await lifecycle.stop()
    return driver.seq
  }
  return { driver, followUntilVoting }
}

it.each(['putMeta', 'putGenesis'] as const)('votes at once if its first start has ended at %s', async (step) => {
  const dir = await makeNode()
  const crash = vi.spyOn(LedgerStore.prototype, step).mockRejectedValue(new Error('killed'))
  const lifecycle = new Lifecycle(dir, log)
  await expect(start(dir, lifecycle).finally(() => crash.mockRestore())).rejects.toThrow('killed')
  await lifecycle.stop()
  expect((await start(dir)).driver.mayVote).toBe(true)
})

it.each([1, 2, 3])('abstains as far as before if ledger %i is damaged right after its abstention', async (seq) => {
  const clock = vi.spyOn(Date, 'now').mockReturnValue(START_MS)
  onTestFinished(() => clock.mockRestore())
  const dir = await makeNode()
  expect(await (await start(dir)).followUntilVoting()).toBe(1)
  await rm(contractPaths(dir).journal)
  expect(await (await start(dir)).followUntilVoting()).toBe(4)

  const db = await LedgerDb.open(contractPaths(dir).ledgers, log)
  await db.write([{ type: 'del', key: KEYS.ledger(seq) }], { sync: true })
  await db.close()
  const { driver, followUntilVoting } = await start(dir)
  expect([driver.seq, driver.votedUntil]).toEqual([seq, 3])
  expect(await followUntilVoting()).toBe(4)
  expect((await start(dir)).driver.mayVote).toBe(true)
})
