import { expect, it, onTestFinished } from 'vitest'
import { genesisLedger } from '../../../../src/base/codec/index.ts'
import type { LedgerInput } from '../../../../src/base/model/index.ts'
import { verifyChain } from '../../../../src/storage/ledger/index.ts'
import { LedgerStore } from '../../../../src/storage/ledger/store.ts'
import { signInput } from '../../../helpers/signed-input.ts'
import { certify, GENESIS, input, log, makeDir, makeLedger, SIGNERS } from './chain.ts'

const user = SIGNERS[6]!
const sign = (nonce: number, maxSeq = 10, text = 'pay 1') => signInput(user, text, nonce, maxSeq)

/** Verifies a chain whose validators have certified these inputs after the user's nonce 5. */
async function verify(inputs: LedgerInput[]) {
  const dir = await makeDir()
  onTestFinished(dir.remove)
  const store = await LedgerStore.open(dir.path, { log, history: 'full' })
  onTestFinished(() => store.close())
  const genesis = { ...GENESIS, config: { ...GENESIS.config, signedOnly: true as const } }
  await store.putGenesis(genesis)
  let ledger = genesisLedger(genesis)
  for (const each of [[sign(5)], inputs]) {
    ledger = makeLedger(ledger, { users: [user.publicKey], inputs: each })
    await store.append(ledger, certify(ledger), { sync: false })
  }
  return (await verifyChain(store)).problem
}

it('verification passes what a user has signed', async () => {
  expect(await verify([sign(6), sign(7)])).toBeNull()
})

it.each([
  ['altered', [{ ...sign(6), content: sign(6, 10, 'pay 9').content }], 'not that of its user'],
  ['invented', [input(user.publicKey, 'pay 9')], 'not signed'],
  ['repeated', [sign(5)], 'nonce'],
  ['reordered', [sign(7), sign(6)], 'nonce'],
  ['delayed', [sign(6, 1)], 'expired'],
  ['taken early', [sign(6, 66)], 'too long']
])('verification finds an input that a whole quorum has %s', async (_, inputs, words) => {
  expect(await verify(inputs)).toMatchObject({ seq: 2, what: expect.stringContaining(words) })
})
