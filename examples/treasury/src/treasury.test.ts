import assert from 'node:assert/strict'
import { createHash } from 'node:crypto'
import { mkdirSync, rmSync, writeFileSync } from 'node:fs'
import { test } from 'node:test'
import { startNetwork, type TestNetwork, type TestValidator } from 'hp-p2p/testing'
import { deriveAddress, generateSeed, verify } from 'ripple-keypairs'
import {
  classicAddressToXAddress,
  decode,
  decodeAccountID,
  encode,
  encodeForMultiSigning,
  type Payment,
  validate,
  Wallet
} from 'xrpl'

const CONTRACT = new URL('../bin/contract.mjs', import.meta.url)
const [ACCOUNT, PAYEE] = [Wallet.generate().address, Wallet.generate().address]
/** Operators bring seeds of either algorithm. */
const makeWallets = () =>
  [0, 1, 2, 3].map((at) => Wallet.fromSeed(generateSeed({ algorithm: at % 2 ? 'ed25519' : 'ecdsa-secp256k1' })))
const signersOf = ({ validators }: TestNetwork, wallets: Wallet[]) =>
  Object.fromEntries(wallets.map(({ address }, at) => [validators[at]?.key, address]))

type Signed = { id: string; sequence: number; invoiceId: string; blob: string }

/** `keys` has the wallets of each validator. `seed` runs once in the folder of each. */
async function start(keys: Wallet[][], validators = 4) {
  let running = 0
  const seed = () => {
    mkdirSync('signer')
    for (const wallet of keys[running++] ?? [])
      writeFileSync(`signer/${wallet.address}.seed`, `\ufeff${wallet.seed}\r\n`)
  }
  const network = await startNetwork(CONTRACT, { validators, seed })
  const treasurer = network.user('treasurer')
  process.env.TREASURER = treasurer.key
  return {
    network,
    treasurer,
    validator: (at: number) => network.validators[at] as TestValidator,
    open: (wallets: Wallet[], sequence = 7) =>
      treasurer.request({ do: 'open', account: ACCOUNT, sequence, signers: signersOf(network, wallets) }),
    pay: (id: string, more = {}) => treasurer.request<Signed>({ do: 'pay', id, to: PAYEE, drops: '1000', ...more }),
    signed: () => network.events.map(({ value }) => value as Signed)
  }
}

async function startOpen(validators = 4) {
  const wallets = makeWallets()
  const started = await start(
    wallets.map((wallet) => [wallet]),
    validators
  )
  await started.open(wallets)
  await started.network.advanceToJob('check-signers')
  return { ...started, wallets }
}

/** Checks a transaction as an XRPL server would, and returns its fields. Exactly these wallets must have signed it. */
function check({ blob, invoiceId, sequence }: Signed, wallets: Wallet[]) {
  validate(decode(blob))
  const { Signers = [], ...tx } = decode(blob) as unknown as Payment
  assert.deepEqual([tx.InvoiceID, tx.Account, tx.Sequence], [invoiceId, ACCOUNT, sequence])
  const ids = Signers.map(({ Signer }) => Buffer.from(decodeAccountID(Signer.Account)).toString('hex'))
  assert.deepEqual([ids.length, ids], [wallets.length, [...new Set(ids)].sort()])
  for (const { Account, SigningPubKey, TxnSignature } of Signers.map(({ Signer }) => Signer)) {
    assert.ok(wallets.some(({ address }) => address === Account) && deriveAddress(SigningPubKey) === Account)
    assert.ok(verify(encodeForMultiSigning(tx, Account), TxnSignature, SigningPubKey))
  }
  return tx
}

test('a request only binds, and a job signs a hundred payments with one collect', async () => {
  const { network, treasurer, validator, pay, signed, wallets } = await startOpen()
  let values = 0
  validator(0).lie = (vote, to) => {
    if ((vote as unknown[])[0] === 'value' && to === 1) values++
    return vote
  }
  await Promise.all(Array.from({ length: 101 }, (_, at) => pay(`p${at}`, { drops: '9'.repeat(17), tag: at })))
  assert.deepEqual([values, signed()], [0, []])
  await network.advance()
  assert.deepEqual([values, signed().length], [1, 100])
  await network.advanceToJob('sign')
  assert.equal(signed().length, 101)
  for (const [at, each] of signed().entries()) {
    const { Sequence, Destination, DestinationTag, Amount } = check(each, wallets)
    assert.deepEqual([Sequence, Destination, DestinationTag, Amount], [7 + at, PAYEE, at, '9'.repeat(17)])
  }
  assert.deepEqual(await treasurer.read({ do: 'get', id: 'p3' }), signed()[3])
})

test('a payment keeps its number through a refused collect and a retry', async () => {
  const { network, validator, pay, signed, wallets } = await startOpen()
  validator(0).isDown = validator(1).isDown = true
  assert.equal((await pay('a')).sequence, 7)
  await assert.rejects(network.advance(), /agreed on no set of values/)
  assert.equal((await pay('a')).sequence, 7)
  await assert.rejects(pay('a', { drops: '2' }), /belongs to another order/)
  validator(1).isDown = false
  await network.advance(17)
  assert.deepEqual(
    signed().map((each) => check(each, wallets.slice(1)).Sequence),
    [7]
  )
})

test('only the treasurer orders, and nothing that the XRP Ledger would never take', async () => {
  const { network, pay } = await startOpen()
  const stranger = network.user('stranger')
  await assert.rejects(stranger.request({ do: 'pay', id: 'a', to: PAYEE, drops: '1' }), /only the TREASURER/)
  await assert.rejects(stranger.request({ do: 'rotate', id: 'a', signers: {} }), /only the TREASURER/)
  await assert.rejects(stranger.read({ do: 'get', id: 'a' }), /only the TREASURER/)
  await assert.rejects(
    stranger.read({ do: 'statement', from: '2000-01-01', until: '2999-01-01' }),
    /only the TREASURER/
  )
  await assert.rejects(pay('a', { to: classicAddressToXAddress(PAYEE, 7, false) }), /to: is an X-address/)
  await assert.rejects(pay('a', { to: ACCOUNT }), /cannot pay itself/)
  await assert.rejects(pay('a', { to: 'rrrrrrrrrrrrrrrrrrrrrhoLvTp' }), /^Error: to: /)
  await assert.rejects(pay('a', { to: `${PAYEE}x` }), /^Error: to: /)
  for (const drops of ['0', '1.5', 5, '1'.repeat(18)]) await assert.rejects(pay('a', { drops }), /^Error: drops: /)
  assert.equal((await pay('a')).sequence, 7)
})

test('a fifth validator needs no key, and one signer may be down', async () => {
  const { network, validator, pay, signed, wallets } = await startOpen(5)
  validator(0).isDown = true
  await pay('a')
  await network.advance()
  check(signed()[0] as Signed, wallets.slice(1))
})

test('a forged signature is left out', async () => {
  const { network, validator, pay, signed, wallets } = await startOpen()
  // This changes a digit of the signature, which lies before the signer's account at the end of the blob.
  const forge = (json: string) => json.replace(/.(?=[0-9A-F]{60}")(?=[^"]*"\])/, (digit) => (digit === '0' ? '1' : '0'))
  validator(0).lie = (vote) =>
    (vote as string[])[0] === 'value' ? ['value', 0, forge(`${(vote as string[])[2]}`)] : vote
  await pay('a')
  await network.advance()
  check(signed()[0] as Signed, wallets.slice(1))
})

/** An Ed25519 signature whose R has the order 2. It passes a check that multiplies by the cofactor, and no other. */
function signWithTorsion({ privateKey, publicKey }: Wallet, hex: string): string {
  const order = 2n ** 252n + 27742317777372353535851937790883648493n
  const sha512 = (text: string) => createHash('sha512').update(text, 'hex').digest()
  const numberOf = (bytes: Buffer) => BigInt(`0x${bytes.reverse().toString('hex')}`)
  const secret = (numberOf(sha512(privateKey.slice(2)).subarray(0, 32)) & (2n ** 254n - 8n)) + 2n ** 254n
  const r = `ec${'ff'.repeat(30)}7f`
  const s = (numberOf(sha512(r + publicKey.slice(2) + hex)) * secret) % order
  return r + Buffer.from(s.toString(16).padStart(64, '0'), 'hex').reverse().toString('hex')
}

test('a signature that xrpl takes and the XRP Ledger does not is left out', async () => {
  const { network, validator, pay, signed, wallets } = await startOpen()
  const liar = wallets[1] as Wallet
  const forge = (blob: string) => {
    const { Signers, ...tx } = decode(blob) as unknown as Payment
    const hex = encodeForMultiSigning(tx, liar.address)
    const TxnSignature = signWithTorsion(liar, hex)
    assert.ok(verify(hex, TxnSignature, liar.publicKey))
    return encode({
      ...tx,
      Signers: [{ Signer: { Account: liar.address, SigningPubKey: liar.publicKey, TxnSignature } }]
    })
  }
  validator(1).lie = (vote) => {
    const [kind, , json] = vote as [string, number, string]
    return kind === 'value' ? [kind, 0, json.replace(/(?<=")120000\w+/, forge)] : vote
  }
  await pay('a')
  await network.advance()
  check(signed()[0] as Signed, wallets.toSpliced(1, 1))
})

async function startRotating() {
  const [old, fresh] = [makeWallets(), makeWallets()]
  const started = await start(old.map((each, at) => [each, fresh[at] as Wallet]))
  const { network, treasurer } = started
  await started.open(old)
  const rotate = (wallets: Wallet[], id = 'r') =>
    treasurer.request({ do: 'rotate', id, signers: signersOf(network, wallets) })
  const confirm = (result: string, id = 'r') => treasurer.request({ do: 'confirm', id, result })
  return { ...started, old, fresh, rotate, confirm }
}

test('nothing is bound until a rotation is confirmed, and the old signers stay if it has failed', async () => {
  const { network, pay, signed, old, fresh, rotate, confirm } = await startRotating()
  await pay('before')
  await rotate(fresh)
  await assert.rejects(pay('after'), /rotation r is not confirmed/)
  await assert.rejects(rotate(fresh, 'second'), /rotation r is not confirmed/)
  assert.equal((await pay('before')).sequence, 7)
  await assert.rejects(confirm('tesSUCCESS', 'before'), /no rotation before has been signed/)
  await assert.rejects(confirm('terQUEUED'), /^Error: result: /)
  await confirm('tecINSUFFICIENT_RESERVE')
  await assert.rejects(confirm('tesSUCCESS'), /was confirmed with tecINSUFFICIENT_RESERVE/)
  await pay('after')
  await network.advance()
  assert.equal(check(signed()[2] as Signed, old).Sequence, 9)
  // A late retry must not confirm the next rotation.
  await rotate(fresh, 'second')
  await confirm('tecINSUFFICIENT_RESERVE')
  await assert.rejects(pay('last'), /rotation second is not confirmed/)
})

test('the old signers sign a rotation, and the new ones what follows', async () => {
  const { network, pay, signed, old, fresh, rotate, confirm } = await startRotating()
  await assert.rejects(rotate(fresh.with(2, Wallet.generate())), /no validator has shown the key/)
  await assert.rejects(rotate(fresh.with(2, fresh[1] as Wallet)), /4 different signers/)
  const early = () => assert.rejects(confirm('tesSUCCESS'), /no rotation r has been signed/)
  await Promise.all([pay('before'), rotate(fresh), rotate(fresh), early()])
  await network.advance()
  await Promise.all([confirm('tesSUCCESS'), confirm('tesSUCCESS'), pay('after')])
  await network.advance()
  const txs = signed().map((each, at) => check(each, at < 2 ? old : fresh))
  assert.deepEqual(
    txs.map(({ TransactionType }) => TransactionType),
    ['Payment', 'SignerListSet', 'Payment']
  )
  assert.deepEqual(
    txs[1]?.SignerEntries,
    fresh.map(({ address }) => ({ SignerEntry: { Account: address, SignerWeight: 1 } }))
  )
})

test('the submitter can leave out any one signer, also one whose spare was down', async () => {
  const { network, treasurer, validator, pay, signed, wallets } = await startOpen()
  const without = (at: number) => treasurer.read<Signed>({ do: 'get', id: 'a', without: wallets[at]?.address })
  await assert.rejects(treasurer.request({ do: 'sign-again', id: 'a' }), /no order a has been signed/)
  validator(0).isDown = true
  await pay('a')
  await network.advance()
  await assert.rejects(without(1), /send sign-again/)
  validator(0).isDown = false
  await treasurer.request({ do: 'sign-again', id: 'a' })
  assert.deepEqual(check(signed()[1] as Signed, wallets), check(signed()[0] as Signed, wallets.slice(1)))
  for (const at of wallets.keys()) check(await without(at), wallets.toSpliced(at, 1))
})

test('a signer cannot make its own signature needed by leaving out another', async () => {
  const { network, treasurer, validator, pay, wallets } = await startOpen()
  // The validator with the lowest key leads a `collect` whose first round has failed.
  const [liar = 0, fooled, , victim = 0] = [0, 1, 2, 3].sort((a, b) => (validator(a).key < validator(b).key ? -1 : 1))
  validator(liar).lie = (vote, to) => {
    const [kind, round, content] = vote as [string, number, string]
    if (kind === 'value' && to === fooled) return [kind, round, `${content} `]
    if (kind === 'propose') return [kind, round, content.replace(/\w+$/, '')]
    return kind === 'echo' ? undefined : vote
  }
  await pay('a')
  await network.advance()
  const signAgain = (without?: string) => treasurer.request<Signed>({ do: 'sign-again', id: 'a', without })
  check(await signAgain(), wallets.toSpliced(victim, 1))
  check(await signAgain(wallets[liar]?.address), wallets.toSpliced(liar, 1))
})

test('open can be corrected until an order is bound', async () => {
  const { open, pay, wallets } = await startOpen()
  await open(wallets, 91_000_005)
  assert.equal((await pay('a')).sequence, 91_000_005)
  await assert.rejects(open(wallets), /has bound an order/)
})

test('an id in two spellings is one order', async () => {
  const { network, pay, signed } = await startOpen()
  await Promise.all([pay('INV-7'), pay('inv-7')])
  await network.advance()
  assert.deepEqual([await pay('Inv-7')], signed())
})

test('a statement has the orders of its days, in pages', async () => {
  const { network, treasurer, pay } = await startOpen()
  type Statement = { orders: { id: string; date: string; state: string; to: string; drops: string }[]; page?: string }
  const list = (from: string, until = from, page?: string) =>
    treasurer.read<Statement>({ do: 'statement', from, until, page })
  await pay('first')
  await network.advance(86_400)
  await Promise.all(Array.from({ length: 500 }, (_, at) => pay(`p${at}`)))
  const { orders, page } = await list('2000-01-01', '2999-01-01')
  const { date = '', state, to, drops } = orders[0] ?? {}
  assert.deepEqual([state, to, drops, orders.length], ['signed', PAYEE, '1000', 500])
  assert.deepEqual((await list(date.slice(0, 10))).orders, orders.slice(0, 1))
  const rest = await list('2000-01-01', '2999-01-01', page)
  assert.deepEqual([rest.orders.map(({ id, state }) => `${id} ${state}`), rest.page], [['p499 waiting'], undefined])
})

test('a seed works with either algorithm, and the log names one that is unusable', async (context) => {
  const seed = generateSeed({ algorithm: 'ecdsa-secp256k1' })
  const wallets = makeWallets().with(0, Wallet.fromSeed(seed, { algorithm: 'ed25519' as never }))
  const mnemonic = { address: 'words', seed: 'these are twelve words' } as Wallet
  const { open } = await start(wallets.map((wallet) => [wallet, mnemonic]))
  const log = context.mock.method(console, 'error', () => {})
  await open(wallets)
  assert.match(`${log.mock.calls[0]?.arguments[0]}`, /^signer.words.seed .* not an XRPL seed/)
})

test('a job fails, so that status warns, when a key is gone', async () => {
  const { network, validator, wallets } = await startOpen()
  // A validator sends while its own folder is the current one.
  validator(0).lie = (vote) => {
    rmSync('signer', { recursive: true, force: true })
    return vote
  }
  await network.advanceToJob('check-signers')
  await assert.rejects(network.advanceToJob('check-signers'), RegExp(`the key of ${wallets[0]?.address}`))
})

test('that job runs at once when a payment gets fewer signatures than the last', async () => {
  const { network, validator, pay, wallets } = await startOpen()
  validator(3).isDown = true
  await pay('a')
  await network.advance()
  await assert.rejects(network.advance(2), RegExp(`the key of ${wallets[3]?.address}`))
})
