import { ClassicLevel } from 'classic-level'
import { expect, it, onTestFinished, vi } from 'vitest'
import { LedgerStore, LedgerStoreError } from '../../../../src/engine/ledger/index.js'
import { KEYS } from '../../../../src/engine/ledger/keys.js'
import { readTip } from '../../../../src/engine/ledger/read-chain.js'
import { GENESIS, log, makeChain, makeDir } from '../ledger/chain.js'

it('a node starts with a damaged ledger below its last one, and votes once that does not matter any more', async () => {
  const dir = await makeDir()
  onTestFinished(() => dir.remove())
  const store = await LedgerStore.open(dir.path, { log })
  await store.putGenesis(GENESIS)
  for (const { ledger, certificate } of makeChain(20)) await store.append(ledger, certificate, { sync: false })
  expect(await readTip(store, log)).toMatchObject({ tip: { seq: 20 }, knownFrom: 1 })
  await store.close()
  const level = new ClassicLevel<string, Uint8Array>(dir.path, { valueEncoding: 'view' })
  await level.put(KEYS.inputs(17).toString(), Buffer.from('garbage'))
  await level.close()
  const opened = await LedgerStore.open(dir.path, { log })
  onTestFinished(() => opened.close())
  expect(opened.tip().seq).toBe(20)
  expect(await readTip(opened, log)).toMatchObject({ tip: { seq: 20 }, knownFrom: 17 + 64 })
})

it('a node starts although what its last ledger contains is damaged', async () => {
  const dir = await makeDir()
  onTestFinished(() => dir.remove())
  const store = await LedgerStore.open(dir.path, { log })
  onTestFinished(() => store.close())
  await store.putGenesis(GENESIS)
  const chain = makeChain(20)
  for (const { ledger, certificate } of chain) await store.append(ledger, certificate, { sync: false })
  const { hash = '' } = chain.at(-1)?.ledger ?? {}
  vi.spyOn(store, 'ledger').mockRejectedValue(new LedgerStoreError('damaged', 'users of the ledger'))
  expect(await readTip(store, log)).toMatchObject({ tip: { seq: 20, hash }, knownFrom: 20 + 64 })
})
