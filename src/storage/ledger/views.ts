/**
 * Turns stored ledgers into the JSON that `hp-p2p ledger ls` and `ledger show` print. In that JSON, `attempt` is the
 * round of consensus in which a ledger closed.
 */

import { decodeRequestBatch, EMPTY_OUTPUTS_ROOT, inputMessageOf, splitOutput } from '../../base/codec/index.ts'
import type { Hash, Ledger, LedgerHeader, LedgerInput, PublicKey } from '../../base/model/index.ts'
import { usersOutputsOf } from '../../base/model/reserved-keys.ts'
import type { LedgerReader, StoredLedger } from './reader.ts'

/** One line of `ledger ls`; plain JSON. */
export interface LedgerSummary {
  seq: number
  hash: Hash
  prevHash: Hash
  /** ISO 8601; the genesis has 1970-01-01. */
  time: string
  users: number
  inputs: number
  inputBytes: number
  /** What the ledger agreed on about the execution of seq - 1. */
  result: { status: string; stateRoot: Hash; outputsRoot: Hash; configHash: Hash }
  /** The share of the ledger's proposals that carried the result, as in "3/4". */
  support: string
  /**
   * What the next ledger agreed on about the execution of this one, or null if that ledger is not here. With
   * `isRepeated`, a later ledger runs the inputs again.
   */
  outcome: { status: string; support: string; isRepeated: boolean } | null
  /** null for the genesis. */
  certificate: { attempt: number; signers: number } | null
}

/** A content shortened for reading. */
export interface ContentView {
  bytes: number
  encoding: 'text' | 'hex'
  /** The first bytes. */
  preview: string
  /** Present if the preview leaves out the end. */
  isCut?: true
}

export interface InputView extends ContentView {
  id: Hash
  /** Present for a batch of signed requests. The content is then its first request. The expiry is in ISO 8601. */
  batch?: { requests: number; expiry: string }
  /** The requests after the first, if the input has several. */
  later?: { listed: ContentView[]; notListed: number }
}

/** `ledger show`; plain JSON of bounded size, whatever the ledger holds. */
export interface LedgerView extends Omit<LedgerSummary, 'certificate'> {
  /** The prevotes of all validators close a ledger sooner than a quorum's precommits. */
  certificate: { attempt: number; votes: 'prevotes' | 'precommits'; signers: PublicKey[] } | null
  proposals: Hash[]
  networkId: Hash
  usersHash: Hash
  inputsHash: Hash
  userList: { key: PublicKey; inputs: number; inputBytes: number; firstInputs: InputView[] }[]
  /** Users that userList leaves out. */
  usersNotListed: number
  /** Outputs of the execution of this ledger, when they are stored. */
  outputs: {
    users: number
    bytes: number
    firstOutputs: (ContentView & { user: PublicKey })[]
    /** Present if firstOutputs leaves out some. */
    hasMore?: true
    /** The next ledger agreed on the state of the execution, and not on its outputs. */
    areDropped?: true
  } | null
}

const USERS_LISTED = 100
const INPUTS_LISTED = 10
/** For each user, over all inputs. */
const LATER_REQUESTS_LISTED = 100
const OUTPUTS_LISTED = 100
/** Text is shown at a length that holds a usual request or answer. Nobody reads that much hex. */
const PREVIEW_BYTES = { text: 1024, hex: 64 }
/** Text holds no control but tabs and line ends, and no invisible mark but those that join letters or emoji. */
const NO_TEXT = /(?![\t\r\n\u00ad]|\u200c|\u200d)[\p{Cc}\p{Cf}\uFFFD]/u

/** Finds the messages in an input or an output. */
type Unwrap = (content: Uint8Array) => Uint8Array[]

/** null when the ledger is not stored. */
export async function summary(store: LedgerReader, seq: number): Promise<LedgerSummary | null> {
  const stored = await store.get(seq)
  return stored === null ? null : summarise(stored, await store.header(seq + 1))
}

/** The ledgers from `from` to `to`, as far as they are stored without a gap. */
export async function summaries(store: LedgerReader, from: number, to: number): Promise<LedgerSummary[]> {
  const rows: LedgerSummary[] = []
  // Each ledger waits for the next header, which has its outcome.
  let waiting = await store.get(from)
  if (waiting === null) return rows
  let unl = (await store.configOf(waiting.ledger.header.result.configHash)).unl
  for await (const run of store.scan(from + 1, to)) {
    for (const { ledger, certificate } of run) {
      rows.push(summarise(waiting, ledger.header))
      waiting = { ledger, certificate: certificate(unl) }
      unl = ledger.config?.unl ?? unl
    }
  }
  rows.push(summarise(waiting, await store.header(waiting.ledger.header.seq + 1)))
  return rows
}

/**
 * @param ref a seq, its decimal digits, a ledger hash (64 hex digits), or "tip"
 * @returns null when there is no such ledger, or it is pruned
 */
export async function view(
  store: LedgerReader,
  ref: number | string,
  unwrap: Unwrap = (content) => [content]
): Promise<LedgerView | null> {
  const stored = await resolve(store, ref)
  if (stored === null) return null
  const { ledger, certificate } = stored
  const { header } = ledger
  return {
    ...summarise(stored, await store.header(header.seq + 1)),
    certificate: certificate && {
      attempt: certificate.round,
      votes: certificate.isUnanimous ? 'prevotes' : 'precommits',
      signers: certificate.signatures.map(({ validator }) => validator)
    },
    proposals: header.proposals,
    networkId: header.networkId,
    usersHash: header.usersHash,
    inputsHash: header.inputsHash,
    userList: listUsers(ledger, unwrap),
    usersNotListed: Math.max(0, ledger.users.length - USERS_LISTED),
    outputs: await viewOutputs(store, header.seq, unwrap)
  }
}

async function resolve(store: LedgerReader, ref: number | string): Promise<StoredLedger | null> {
  if (typeof ref === 'number') return await store.get(ref)
  const text = ref.trim().toLowerCase()
  if (text === 'tip') return await store.get(store.tip().seq)
  if (/^[0-9a-f]{64}$/.test(text)) return await store.getByHash(text)
  return /^[0-9]{1,16}$/.test(text) ? await store.get(Number(text)) : null
}

const supportOf = ({ support, proposals }: LedgerHeader): string => `${support}/${proposals.length}`

function summarise({ ledger, certificate }: StoredLedger, next: LedgerHeader | null): LedgerSummary {
  const { header } = ledger
  return {
    seq: header.seq,
    hash: ledger.hash,
    prevHash: header.prevHash,
    time: isoTime(header.timeMs),
    users: ledger.users.length,
    inputs: ledger.inputs.length,
    inputBytes: sumBytes(ledger.inputs),
    result: { ...header.result },
    support: supportOf(header),
    outcome: next && { status: next.result.status, support: supportOf(next), isRepeated: next.retry?.repeats === true },
    certificate: certificate && { attempt: certificate.round, signers: certificate.signatures.length }
  }
}

/** A time outside the range of dates is shown as a number. */
export function isoTime(timeMs: number): string {
  const date = new Date(timeMs)
  return Number.isNaN(date.getTime()) ? String(timeMs) : date.toISOString()
}

/** Users with inputs come first, because operators look for them. */
function listUsers({ users, inputs }: Ledger, unwrap: Unwrap): LedgerView['userList'] {
  const byUser = new Map(users.map((user) => [user, [] as Ledger['inputs']]))
  for (const input of inputs) byUser.get(input.user)?.push(input)
  const entries = [...byUser].sort(([, a], [, b]) => Number(b.length > 0) - Number(a.length > 0))
  return entries.slice(0, USERS_LISTED).map(([key, own]) => ({
    key,
    inputs: own.length,
    inputBytes: sumBytes(own),
    firstInputs: viewInputs(own.slice(0, INPUTS_LISTED), unwrap)
  }))
}

function viewInputs(inputs: LedgerInput[], unwrap: Unwrap): InputView[] {
  let room = LATER_REQUESTS_LISTED
  return inputs.map((input) => {
    const requests = input.kind === 'batch' ? decodeRequestBatch(input.content).messages : unwrap(inputMessageOf(input))
    const view: InputView = { id: input.id, ...viewContent(requests[0] ?? inputMessageOf(input)) }
    if (input.kind === 'batch') view.batch = { requests: input.batch.requests, expiry: isoTime(input.batch.expiryMs) }
    if (requests.length > 1) {
      const listed = requests.slice(1, 1 + room).map((request) => viewContent(request))
      room -= listed.length
      view.later = { listed, notListed: requests.length - 1 - listed.length }
    }
    return view
  })
}

async function viewOutputs(store: LedgerReader, seq: number, unwrap: Unwrap): Promise<LedgerView['outputs']> {
  const kept = await store.getOutputs(seq)
  const agreed = kept?.length ? undefined : (await store.header(seq + 1))?.result
  if (agreed?.status === 'state-only') return { users: 0, bytes: 0, firstOutputs: [], areDropped: true }
  // An empty list of outputs is not stored.
  const isNone = kept === null && agreed?.outputsRoot === EMPTY_OUTPUTS_ROOT
  const outputs = isNone ? [] : kept && usersOutputsOf(kept)
  if (outputs === null) return null
  const config = store.getGenesis()?.config ?? {}
  let hasMore = false
  const firstOf = <Item>(items: readonly Item[], count: number): Item[] => {
    hasMore ||= items.length > count
    return items.slice(0, count)
  }
  const listed = firstOf(outputs, OUTPUTS_LISTED).flatMap(({ user, content }) => {
    const parts = firstOf(splitOutput(content, config), INPUTS_LISTED)
    const messages = parts.flatMap((output) => (output.length === 0 ? [output] : unwrap(output)))
    return firstOf(messages, INPUTS_LISTED).map((message) => ({ user, ...viewContent(message) }))
  })
  const firstOutputs = firstOf(listed, OUTPUTS_LISTED)
  return { users: outputs.length, bytes: sumBytes(outputs), firstOutputs, ...(hasMore ? { hasMore: true } : {}) }
}

function sumBytes(contents: readonly { content: Uint8Array }[]): number {
  return contents.reduce((sum, { content }) => sum + content.length, 0)
}

/** Shows printable text as it is, and other content as hex digits. */
function viewContent(content: Uint8Array): ContentView {
  const head = Buffer.from(content.subarray(0, PREVIEW_BYTES.text))
  // A character cut at the end of the preview is no reason to show hex.
  const text = new TextDecoder('utf-8', { ignoreBOM: true })
    .decode(head, { stream: content.length > PREVIEW_BYTES.text })
    .replace(/[\r\n\t]+$/, '')
  const encoding = NO_TEXT.test(text) ? 'hex' : 'text'
  const preview = encoding === 'text' ? text : head.toString('hex', 0, PREVIEW_BYTES.hex)
  const shownBytes = encoding === 'text' ? PREVIEW_BYTES.text : PREVIEW_BYTES.hex
  return { bytes: content.length, encoding, preview, ...(content.length > shownBytes && { isCut: true }) }
}
