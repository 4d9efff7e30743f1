import { randomBytes } from 'node:crypto'
import { mkdirSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { pino } from 'pino'
import { contractPaths, createContractDir, loadConfig } from '../../../../src/config/index.ts'
import { createGenesis } from '../../../../src/engine/peers/genesis.ts'
import { LedgerStore } from '../../../../src/storage/ledger/store.ts'
import { StateStore } from '../../../../src/storage/state/store.ts'

export type OpenNode = { dir: string; ledgers: LedgerStore; state: StateStore }

/** Makes a node at its genesis, with so many random bytes in state/data and in each of `others`. The caller closes its stores. */
export async function openNewNode(dir: string, stateBytes: number, others: string[] = []): Promise<OpenNode> {
  const paths = contractPaths(dir)
  await createContractDir(paths.dir, { binary: '/bin/cat' })
  for (const path of ['data', ...others].map((name) => join(paths.state, name))) {
    mkdirSync(dirname(path), { recursive: true })
    writeFileSync(path, randomBytes(stateBytes))
  }
  const log = pino({ level: 'silent' })
  const state = await StateStore.open({ stateDir: paths.state, metaDir: paths.snapshot, log })
  await state.commit((await state.scan()).root)
  const ledgers = await LedgerStore.open(paths.ledgers, { log })
  const { contractId, consensus } = await loadConfig(paths.dir)
  await ledgers.putGenesis(createGenesis(contractId, consensus, state.committedRoot))
  return { dir: paths.dir, state, ledgers }
}
