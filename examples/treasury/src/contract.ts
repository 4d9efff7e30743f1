// A 3-of-4 wallet on the XRP Ledger. Its rule: sign only what the agreed state already holds.
//
// A signature is public once it is on the party line, even if its request is then refused and undone. So a request only
// binds a transaction to its sequence number. A job signs it in a later ledger, when nothing can undo that any more.
// However often the job is tried, it signs the same transaction.
import { createHash } from 'node:crypto'
import { type Ledger, Refusal, serve } from 'hp-p2p/contract'
import * as v from 'valibot'
import { hashes, isValidClassicAddress, type Payment, type SignerListSet } from 'xrpl'
import { findMissingKeys, QUORUM, type Signers, signTogether, type Transaction } from './signing.js'

const SIGNERS = 4
/** In drops. A bound transaction never changes, so this is five times the least fee for three signatures. */
const FEE = '200'
/** So many signed transactions fit into one value of `collect`. */
const BATCH = 100

/** `sequence` is the next free number. `signers` has each list that the account has had, and the present one last. */
type Treasury = { account: string; sequence: number; signers: Signers[] }
/** `list` is the index of its signers, `boundIn` a ledger's hash, and `blob` the signed transaction. */
type Order = { asked: string; tx: Transaction; list: number; boundIn: string; blob?: string }
type Fields = Omit<Payment, 'Account'> | Omit<SignerListSet, 'Account'>

const Id = v.pipe(v.string(), v.regex(/^[\w.:-]{1,64}$/, 'needs 1 to 64 letters, digits or _.:-'))
const Address = v.pipe(
  v.string(),
  v.maxLength(35),
  v.check(isValidClassicAddress, 'is not an XRPL address'),
  // A payment to it is malformed, and so would never use up its number.
  v.notValue('rrrrrrrrrrrrrrrrrrrrrhoLvTp', 'is the zero address')
)
const Uint32 = v.pipe(v.number(), v.integer(), v.minValue(0), v.maxValue(2 ** 32 - 1))
const Drops = v.pipe(v.string(), v.regex(/^[1-9]\d{0,16}$/, 'needs a whole number of drops, as a string'))
const SignerMap = v.record(v.string(), Address)
const Message = v.variant('do', [
  v.strictObject({ do: v.literal('show') }),
  v.strictObject({ do: v.literal('get'), id: Id }),
  v.strictObject({
    do: v.literal('open'),
    account: Address,
    sequence: v.pipe(Uint32, v.minValue(1)),
    signers: SignerMap
  }),
  v.strictObject({ do: v.literal('pay'), id: Id, to: Address, drops: Drops, tag: v.optional(Uint32) }),
  v.strictObject({ do: v.literal('rotate'), id: Id, signers: SignerMap })
])

const describe = (id: string, { tx, blob }: Order) => ({
  id,
  sequence: tx.Sequence,
  ...(blob && { hash: hashes.hashSignedTx(blob), blob })
})

/** A list with a key that nobody holds could lock the account for ever. */
async function checkSigners(signers: Signers, account: string, ledger: Ledger): Promise<void> {
  const addresses = Object.values(signers)
  if (addresses.length !== SIGNERS || new Set([...addresses, account]).size !== SIGNERS + 1)
    throw new Refusal(`name ${SIGNERS} different signers, other than the account`)
  if (!Object.keys(signers).every((key) => ledger.unl.includes(key)))
    throw new Refusal('name each signer by the public key of its validator')
  // `collect` waits a twentieth of its timeout for the last signer, who may first have to start this program.
  const missing = await findMissingKeys(signers, ledger, 100_000)
  if (missing.length > 0) throw new Refusal(`no validator has shown the key of ${missing.join(', ')}`)
}

/** Gives the order the next sequence number, for good. */
function bind(id: string, asked: string, fields: Fields, ledger: Ledger): void {
  const { state } = ledger
  const treasury = state.get('treasury') as Treasury
  const tx = { ...fields, Account: treasury.account, Sequence: treasury.sequence, Fee: FEE, SigningPubKey: '' }
  state.set(`order/${id}`, { asked, tx, list: treasury.signers.length - 1, boundIn: ledger.hash })
  state.set(`waiting/${String(tx.Sequence).padStart(10, '0')}`, id)
  state.set('treasury', { ...treasury, sequence: treasury.sequence + 1 })
  ledger.schedule('sign', { at: ledger.time })
}

/** If `collect` refuses, the job is undone, and runs again within seconds. */
async function signWaiting(ledger: Ledger): Promise<void> {
  const { state } = ledger
  const waiting = state
    .range<string>({ prefix: 'waiting/', limit: BATCH })
    .entries.map(([key, id]) => ({ key, id, order: state.get(`order/${id}`) as Order }))
  const list = waiting[0]?.order.list
  if (list === undefined) return
  // Jobs run before requests. But another job, such as a payroll, may have bound an order in this very ledger.
  const batch = waiting.filter(({ order }) => order.list === list && order.boundIn !== ledger.hash)
  const signers = (state.get('treasury') as Treasury).signers[list] as Signers
  const txs = batch.map(({ order }) => order.tx)
  const blobs = await signTogether(txs, signers, ledger)
  if (blobs === null) return ledger.schedule('sign', { at: ledger.time + 5 })
  for (const [at, { key, id, order }] of batch.entries()) {
    const signed = { ...order, blob: blobs[at] }
    state.set(`order/${id}`, signed)
    state.delete(key)
    ledger.emit('signed', describe(id, signed))
  }
  if (state.range({ prefix: 'waiting/', limit: 1 }).entries.length > 0) ledger.schedule('sign', { at: ledger.time + 1 })
}

serve(
  async (request, ledger) => {
    const { state } = ledger
    const { success, issues, output: ask } = v.safeParse(Message, request.json())
    if (!success) throw new Refusal(`${v.getDotPath(issues[0]) ?? 'the message'}: ${issues[0].message}`)
    const treasury = state.get('treasury') as Treasury | undefined
    if (ask.do === 'show') return { ...treasury, validators: ledger.unl }
    if (ask.do === 'get') {
      const order = state.get(`order/${ask.id}`) as Order | undefined
      return order === undefined ? null : describe(ask.id, order)
    }
    if (request.user !== process.env.TREASURER) throw new Refusal('only the TREASURER of contract.json may do that')

    if (ask.do === 'open') {
      if (treasury !== undefined) throw new Refusal('the treasury is already open')
      await checkSigners(ask.signers, ask.account, ledger)
      state.set('treasury', { account: ask.account, sequence: ask.sequence, signers: [ask.signers] })
      ledger.schedule('test-keys', { every: 3600, skipMissed: true })
      return 'open'
    }
    if (treasury === undefined) throw new Refusal('the treasury is not open yet')

    // The id makes a retry safe, even if the first answer was lost.
    const asked = JSON.stringify(ask.do === 'pay' ? [ask.to, ask.drops, ask.tag] : Object.entries(ask.signers).sort())
    const known = state.get(`order/${ask.id}`) as Order | undefined
    if (known !== undefined) {
      if (known.asked !== asked) throw new Refusal(`the id ${ask.id} belongs to another order`)
    } else if (ask.do === 'pay') {
      // The XRP Ledger would never take this, and all later numbers would wait for it.
      if (ask.to === treasury.account) throw new Refusal('the account cannot pay itself')
      const InvoiceID = createHash('sha256').update(ask.id).digest('hex').toUpperCase()
      const tag = ask.tag === undefined ? {} : { DestinationTag: ask.tag }
      const fields = { Destination: ask.to, Amount: ask.drops, InvoiceID, ...tag }
      bind(ask.id, asked, { TransactionType: 'Payment', ...fields }, ledger)
    } else {
      await checkSigners(ask.signers, treasury.account, ledger)
      const SignerEntries = Object.values(ask.signers).map((Account) => ({ SignerEntry: { Account, SignerWeight: 1 } }))
      // The old signers sign this and all earlier numbers, and the new ones all later numbers.
      bind(ask.id, asked, { TransactionType: 'SignerListSet', SignerQuorum: QUORUM, SignerEntries }, ledger)
      state.set('treasury', { ...(state.get('treasury') as Treasury), signers: [...treasury.signers, ask.signers] })
    }
    return describe(ask.id, state.get(`order/${ask.id}`) as Order)
  },
  {
    jobs: {
      sign: (_job, ledger) => signWaiting(ledger),
      // `status` then reports a wrong key before a payment needs it. A refused test can wait for the next hour.
      async 'test-keys'(_job, ledger) {
        const { signers } = ledger.state.get('treasury') as Treasury
        await findMissingKeys(signers.at(-1) as Signers, ledger).catch(() => {})
      }
    }
  }
)
