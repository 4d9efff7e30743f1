import { appendFile } from 'node:fs/promises'
import { join } from 'node:path'
import { expect, it, onTestFinished, vi } from 'vitest'
import { EMPTY_OUTPUTS_ROOT } from '../../../src/base/codec/index.ts'
import { contractPaths, createContractDir } from '../../../src/config/index.ts'
import { writeRecoveries } from '../../../src/config/recoveries.ts'
import { withLedgerStore } from '../../../src/engine/replication/stopped.ts'
import { examineDirectory } from '../../../src/operator/diagnosis/stopped.ts'
import { buildRecovery } from '../../../src/storage/ledger/index.ts'
import { type Closed, GENESIS, makeChain, makeDir } from '../../unit/storage/ledger/chain.ts'

// These checks time the disk.
vi.mock('../../../src/operator/diagnosis/machine.ts', () => ({
  examineMachine: () => [],
  examineDiskSpeed: async () => ({ state: 'ok' })
}))

it('doctor does not blame the ledgers of a recovered network for a typo in hp.cfg', async () => {
  const base = await makeDir()
  onTestFinished(base.remove)
  const dir = join(base.path, 'node')
  await createContractDir(dir)
  const first = makeChain(1)[0] as Closed
  const result = { status: 'ok', stateRoot: 'ab'.repeat(32), outputsRoot: EMPTY_OUTPUTS_ROOT } as const
  const recovery = buildRecovery(first.ledger, GENESIS.config, result, GENESIS.config.unl.slice(0, 2))
  await writeRecoveries(dir, [recovery.ledger.hash])
  await withLedgerStore(dir, async (store) => {
    await store.putGenesis(GENESIS)
    for (const { ledger, certificate } of [first, recovery]) await store.append(ledger, certificate)
  })
  await appendFile(contractPaths(dir).config, ',')

  const { checks } = await examineDirectory(dir)
  expect(checks.filter(({ state }) => state === 'problem').map(({ name }) => name)).toEqual(['hp.cfg'])
  expect(checks.find(({ name }) => name === 'ledgers')?.found).toContain('without a valid hp.cfg')
})
