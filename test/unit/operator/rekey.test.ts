import { existsSync } from 'node:fs'
import { cp, mkdir, readFile, rm, writeFile } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { afterEach, beforeEach, expect, it } from 'vitest'
import { networkIdOf } from '../../../src/base/codec/index.ts'
import { contractPaths, createContractDir, loadConfig, replaceKey } from '../../../src/config/index.ts'
import { Journal, openJournalFile } from '../../../src/engine/replication/driver/journal.ts'
import { noteJournal } from '../../../src/engine/replication/driver/journal-note.ts'
import { withLedgerStore } from '../../../src/engine/replication/stopped.ts'
import { adoptNewKey, rekeyContractDir } from '../../../src/operator/offline/rekey.ts'
import { callCli } from '../../helpers/call-cli.ts'
import { GENESIS, makeDir } from '../storage/ledger/chain.ts'

let top: Awaited<ReturnType<typeof makeDir>>
let dir: string

/** Opens the journal as a node's start does, and returns true if the node takes it for lost. */
async function startsWithLoss(): Promise<boolean> {
  const { keys } = await loadConfig(dir, { checkFiles: false })
  return await withLedgerStore(dir, async (ledgers) => {
    const file = await openJournalFile(contractPaths(dir).journal)
    const { journal } = await Journal.open(file, networkIdOf(GENESIS), keys.publicKey)
    await journal.close()
    return (await noteJournal(ledgers, journal, false)) !== null
  })
}

beforeEach(async () => {
  top = await makeDir()
  dir = join(top.path, 'node')
  const { publicKey } = await createContractDir(dir)
  await withLedgerStore(dir, (ledgers) => ledgers.putGenesis(GENESIS))
  await adoptNewKey(dir, publicKey)
})
afterEach(() => top.remove())

it('a new key may vote immediately, even if the old key had lost its journal', async () => {
  await rekeyContractDir(dir)
  expect(await startsWithLoss()).toBe(false)
  await rm(contractPaths(dir).journal)
  expect(await startsWithLoss()).toBe(true)
  await rekeyContractDir(dir)
  expect(await startsWithLoss()).toBe(false)
})

it('the old key does not pass for new when its hp.cfg is put back', async () => {
  const { config, journal } = contractPaths(dir)
  const old = await readFile(config)
  await rekeyContractDir(dir)
  await writeFile(config, old)
  await expect(startsWithLoss()).rejects.toThrow(/belongs to another key/)
  await rm(journal)
  expect(await startsWithLoss()).toBe(true)
})

it('leaves no rescued copy of the old key, and spares that of any other key', async () => {
  const { cfg, hist, config } = contractPaths(dir)
  const [only, ...copies] = [
    join(cfg, 'rescued-1-hp.cfg'),
    join(cfg, 'rescued-2-hp.cfg'),
    join(hist, 'rescued-3-hp.cfg')
  ]
  await cp(config, only)
  await replaceKey(dir)
  for (const copy of copies) await cp(config, copy)
  await rekeyContractDir(dir)
  expect([only, ...copies].filter(existsSync)).toEqual([only])
})

it.each(['hist/backups/console.hpb', 'backups/nightly.hpb', 'cfg/hp.cfg~'])(
  'is refused by force while %s would keep the old key',
  async (name) => {
    const { config, cfg } = contractPaths(dir)
    const [copy, before] = [join(dir, name), await readFile(config)]
    await cp(config, join(cfg, 'rescued-1-hp.cfg'))
    await mkdir(dirname(copy), { recursive: true })
    // A backup holds hp.cfg as plain text.
    await writeFile(copy, `hp-p2p backup 1\n${before}`)
    const refused = await callCli(['rekey', dir, '--force'])
    expect(refused).toMatchObject({ code: 1, stderr: expect.stringContaining(`would stay in ${name}:`) })
    expect(await readFile(config)).toEqual(before)
    await rm(copy)
    expect(await callCli(['rekey', dir, '--force'])).toMatchObject({ code: 0 })
  }
)

it('a key with which a node has run is never new again', async () => {
  const { publicKey } = await rekeyContractDir(dir)
  await rm(contractPaths(dir).journal)
  expect(await startsWithLoss()).toBe(true)
  await adoptNewKey(dir, publicKey)
  expect(await startsWithLoss()).toBe(true)
})

it('the new key has lost its journal when the ledgers of before are put back', async () => {
  const { ledgers } = contractPaths(dir)
  await cp(ledgers, join(top.path, 'saved'), { recursive: true })
  await rekeyContractDir(dir)
  await rm(ledgers, { recursive: true })
  await cp(join(top.path, 'saved'), ledgers, { recursive: true })
  expect(await startsWithLoss()).toBe(true)
})
