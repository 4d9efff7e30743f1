// A 3-of-4 wallet on the XRP Ledger. Its rule: sign only what the agreed state already holds.
//
// A signature is public once it is on the party line, even if its request is then refused and undone. So a request only
// binds a transaction to its sequence number. A job signs it in a later ledger, when nothing can undo that any more.
// However often the job is tried, it signs the same transaction.
import { createHash } from 'node:crypto'
import { type Ledger, Refusal, serve } from 'hp-p2p/contract'
import { multisign, type Payment, type SignerListSet } from 'xrpl'
import { parseMessage } from './messages.ts'
import { findMissingKeys, QUORUM, type Signatures, type Signers, signTogether, type Transaction } from './signing.ts'

const SIGNERS = 4
/** In drops. A bound transaction never changes, so this is four times the least fee for four signatures. */
const FEE = '200'
/** So many signed transactions fit into one value of `collect`. */
const BATCH = 100

/** `sequence` is the next free number. `signers` has each list that the account has had, and the present one last. */
type Wallet = { account: string; sequence: number; signers: Signers[] }
/** `list` is the index of its signers, and `boundIn` a ledger's hash. */
type Order = { asked: string; tx: Transaction; date: string; list: number; boundIn: string; signatures?: Signatures }
/** The XRP Ledger decides whether a rotation takes effect. The treasurer reports that as its `result`. */
type Rotation = { signers: Signers; result?: string }
type Fields = Omit<Payment, 'Account'> | Omit<SignerListSet, 'Account'>

const walletOf = ({ state }: Ledger) => state.get('wallet') as Wallet
const orderOf = (id: string, { state }: Ledger) => state.get(`order/${id}`) as Order

function summarize(id: string, { tx, date, signatures }: Order) {
  const order = { id, sequence: tx.Sequence, date, state: signatures ? 'signed' : 'waiting' }
  if (tx.TransactionType !== 'Payment') return order
  return { ...order, to: tx.Destination, tag: tx.DestinationTag, drops: tx.Amount, invoiceId: tx.InvoiceID }
}

/** The XRP Ledger rejects a transaction for one signature that it dislikes, so the submitter can leave any one out. */
function describe(id: string, order: Order, without?: string) {
  if (order.signatures === undefined) return summarize(id, order)
  const kept = Object.entries(order.signatures).filter(([address]) => address !== without)
  if (kept.length < QUORUM) throw new Refusal('too few signatures are left: send sign-again with the same "without"')
  const blob = multisign(kept.map(([, signed]) => signed))
  return { ...summarize(id, order), signers: kept.map(([address]) => address), blob }
}

function publish(id: string, signatures: Signatures, ledger: Ledger): void {
  const order = orderOf(id, ledger)
  order.signatures = { ...order.signatures, ...signatures }
  ledger.state.set(`order/${id}`, order)
  ledger.emit('signed', describe(id, order))
}

/** A list with a key that nobody holds could lock the account for ever. */
async function checkNewSigners(signers: Signers, account: string, ledger: Ledger): Promise<void> {
  const addresses = Object.values(signers)
  if (addresses.length !== SIGNERS || new Set([...addresses, account]).size !== SIGNERS + 1)
    throw new Refusal(`name ${SIGNERS} different signers, other than the account`)
  if (!Object.keys(signers).every((key) => ledger.unl.includes(key)))
    throw new Refusal('name each signer by the public key of its validator')
  // `collect` waits a twentieth of its timeout for the last signer, who may first have to start this program.
  await checkKeys(signers, ledger, 100_000)
}

async function checkKeys(signers: Signers, ledger: Ledger, timeoutMs: number): Promise<void> {
  const missing = await findMissingKeys(signers, ledger, timeoutMs)
  if (missing.length > 0)
    throw new Refusal(
      `no validator has shown the key of ${missing.join(', ')}: is it down or late, or has it no such seed?`
    )
}

/** While this job fails, `status` warns on every node. */
const watchSigners = (ledger: Ledger) =>
  ledger.schedule('check-signers', { at: ledger.time + 1, every: 600, skipMissed: true })

/** Gives the order the next sequence number, for good. */
function bind(id: string, asked: string, fields: Fields, ledger: Ledger): void {
  const { state } = ledger
  const rotating = state.get<string>('rotating')
  // Signatures of the wrong list would block this number, and all later ones.
  if (rotating !== undefined)
    throw new Refusal(`the rotation ${rotating} is not confirmed: submit it, and send confirm`)
  const wallet = walletOf(ledger)
  const tx = { ...fields, Account: wallet.account, Sequence: wallet.sequence, Fee: FEE, SigningPubKey: '' }
  const date = new Date(1000 * ledger.time).toISOString()
  const number = String(tx.Sequence).padStart(10, '0')
  state.set(`order/${id}`, { asked, tx, date, list: wallet.signers.length - 1, boundIn: ledger.hash })
  state.set(`dated/${date}/${number}`, id)
  state.set(`waiting/${number}`, id)
  state.set('wallet', { ...wallet, sequence: wallet.sequence + 1 })
  ledger.schedule('sign', { at: ledger.time })
}

/** A failed rotation uses up its number too, and leaves the old signers in charge. */
function confirm(id: string, result: string, ledger: Ledger): void {
  const { state } = ledger
  const rotation = state.get<Rotation>(`rotation/${id}`)
  if (rotation === undefined || orderOf(id, ledger).signatures === undefined)
    throw new Refusal(`no rotation ${id} has been signed`)
  if (rotation.result === result) return
  if (rotation.result !== undefined) throw new Refusal(`the rotation ${id} was confirmed with ${rotation.result}`)
  state.set(`rotation/${id}`, { ...rotation, result })
  state.delete('rotating')
  const wallet = walletOf(ledger)
  if (result === 'tesSUCCESS') state.set('wallet', { ...wallet, signers: [...wallet.signers, rotation.signers] })
}

/** If `collect` refuses, the job is undone, and runs again within seconds. */
async function signWaiting(ledger: Ledger): Promise<void> {
  const { state } = ledger
  const waiting = state
    .range<string>({ prefix: 'waiting/', limit: BATCH })
    .entries.map(([key, id]) => ({ key, id, order: orderOf(id, ledger) }))
  const list = waiting[0]?.order.list
  if (list === undefined) return
  // Jobs run before requests. But another job, such as a payroll, may have bound an order in this very ledger.
  const batch = waiting.filter(({ order }) => order.list === list && order.boundIn !== ledger.hash)
  const txs = batch.map(({ order }) => order.tx)
  const { count, signatures } = await signTogether(txs, walletOf(ledger).signers[list] as Signers, ledger)
  if (count < state.get('last signer count', SIGNERS)) watchSigners(ledger)
  state.set('last signer count', count)
  if (count < QUORUM) return ledger.schedule('sign', { at: ledger.time + 5 })
  for (const [at, { key, id }] of batch.entries()) {
    publish(id, signatures[at] as Signatures, ledger)
    state.delete(key)
  }
  if (state.range({ prefix: 'waiting/', limit: 1 }).entries.length > 0) ledger.schedule('sign', { at: ledger.time + 1 })
}

serve(
  async (request, ledger) => {
    const { state } = ledger
    const ask = parseMessage(request.json())
    const wallet = state.get('wallet') as Wallet | undefined
    const known = 'id' in ask ? (state.get(`order/${ask.id}`) as Order | undefined) : undefined
    if (ask.do === 'show') return { ...wallet, validators: ledger.unl }
    if (request.user !== process.env.TREASURER) throw new Refusal('only the TREASURER of contract.json may do that')

    if (ask.do === 'get') return known === undefined ? null : describe(ask.id, known, ask.without)
    if (ask.do === 'statement') {
      // A time of day follows a "T", so "U" comes after the whole day.
      const from = `dated/${ask.page ?? ask.from}`
      const { entries, next } = state.range<string>({ prefix: 'dated/', from, to: `dated/${ask.until}U`, limit: 500 })
      const orders = entries.map(([, id]) => summarize(id, orderOf(id, ledger)))
      return { orders, page: next?.slice('dated/'.length) }
    }
    if (ask.do === 'open') {
      if (state.range({ prefix: 'order/', limit: 1 }).entries.length > 0)
        throw new Refusal('the treasury has bound an order, so its account and numbers are final')
      await checkNewSigners(ask.signers, ask.account, ledger)
      state.set('wallet', { account: ask.account, sequence: ask.sequence, signers: [ask.signers] })
      watchSigners(ledger)
      return 'open'
    }
    if (wallet === undefined) throw new Refusal('the treasury is not open yet')

    if (ask.do === 'confirm') {
      confirm(ask.id, ask.result, ledger)
      return 'confirmed'
    }
    if (ask.do === 'sign-again') {
      // This request may sign, because only a transaction of an earlier ledger can have signatures.
      if (known?.signatures === undefined) throw new Refusal(`no order ${ask.id} has been signed`)
      const { signatures } = await signTogether([known.tx], wallet.signers[known.list] as Signers, ledger, ask.without)
      publish(ask.id, signatures[0] as Signatures, ledger)
      return describe(ask.id, orderOf(ask.id, ledger), ask.without)
    }

    // The id makes a retry safe, even if the first answer was lost.
    const asked = JSON.stringify(ask.do === 'pay' ? [ask.to, ask.drops, ask.tag] : Object.entries(ask.signers).sort())
    if (known !== undefined) {
      if (known.asked !== asked) throw new Refusal(`the id ${ask.id} belongs to another order`)
    } else if (ask.do === 'pay') {
      // The XRP Ledger would never take this, and all later numbers would wait for it.
      if (ask.to === wallet.account) throw new Refusal('the account cannot pay itself')
      const InvoiceID = createHash('sha256').update(ask.id).digest('hex').toUpperCase()
      const tag = ask.tag === undefined ? {} : { DestinationTag: ask.tag }
      const fields = { Destination: ask.to, Amount: ask.drops, InvoiceID, ...tag }
      bind(ask.id, asked, { TransactionType: 'Payment', ...fields }, ledger)
    } else {
      await checkNewSigners(ask.signers, wallet.account, ledger)
      const SignerEntries = Object.values(ask.signers).map((Account) => ({ SignerEntry: { Account, SignerWeight: 1 } }))
      bind(ask.id, asked, { TransactionType: 'SignerListSet', SignerQuorum: QUORUM, SignerEntries }, ledger)
      state.set(`rotation/${ask.id}`, { signers: ask.signers })
      state.set('rotating', ask.id)
    }
    return describe(ask.id, orderOf(ask.id, ledger))
  },
  {
    jobs: {
      sign: (_job, ledger) => signWaiting(ledger),
      // It waits two seconds for the last signer, so that a slow one raises no alarm.
      'check-signers': (_job, ledger) => checkKeys(walletOf(ledger).signers.at(-1) as Signers, ledger, 40_000)
    }
  }
)
