/** A network on paper: real ledgers, records and certificates, without nodes or a disk. */

import { encodeFrame, isFrame, splitFrames } from '../../../../src/base/codec/frames.ts'
import {
  configHashOf,
  genesisLedger,
  ledgerHashOf,
  openBatch,
  outputsRootOf
} from '../../../../src/base/codec/index.ts'
import { answerHashes } from '../../../../src/base/codec/receipts/answers-record.ts'
import { buildReceipts } from '../../../../src/base/codec/receipts/receipt.ts'
import { encodeRequestBatch } from '../../../../src/base/codec/request-batch.ts'
import { blake3, blake3Hex, type Signer } from '../../../../src/base/crypto/index.ts'
import type {
  Certificate,
  ConsensusConfig,
  Genesis,
  Hash,
  Ledger,
  LedgerInput,
  Receipt,
  UserOutput
} from '../../../../src/base/model/index.ts'
import { formatNetworkId, prefixOf } from '../../../../src/base/model/network-id.ts'
import { quorumOf } from '../../../../src/consensus/quorum.ts'
import { RecordedAnswers, recordAnswers, usersOf } from '../../../../src/engine/run/ledger-requests.ts'
import { buildRecovery, encodeLinkRecord } from '../../../../src/storage/ledger/index.ts'
import { LedgerProofs, type ProofLedgers } from '../../../../src/users/requests/service/ledger-proofs.ts'
import { pathsOf } from '../../../../src/users/requests/service/request-service.ts'
import { type Content, certify, GENESIS, makeConfig, makeLedger, SIGNERS } from '../../storage/ledger/chain.ts'

export const utf8 = (text: string | Uint8Array): Uint8Array => new Uint8Array(Buffer.from(text as string))

export const configOf = (signers: Signer[], over: Partial<ConsensusConfig> = {}): ConsensusConfig =>
  makeConfig(signers, { wireVersion: 6, ...over })

export const signersOf = ({ unl }: ConsensusConfig): Signer[] =>
  SIGNERS.filter(({ publicKey }) => unl.includes(publicKey))

/** Answers each request in capitals. It refuses `no`, ignores `hush`, and repeats unframed bytes. */
export function shout(ledger: Ledger, config: ConsensusConfig): UserOutput[] {
  return usersOf(ledger, config).map(({ key, inputs }) => {
    const parts = splitFrames(Buffer.concat(inputs)).map((part) => {
      if (!isFrame(part)) return part
      const text = Buffer.from(part.payload).toString('latin1')
      if (text === 'hush') return new Uint8Array(0)
      const payload = Buffer.from(
        text.replace(/[a-z]/g, (letter) => letter.toUpperCase()),
        'latin1'
      )
      return encodeFrame({ id: part.id, kind: text === 'no' ? 'error' : 'text', payload })
    })
    return { user: key, content: Buffer.concat(parts) }
  })
}

export interface Closing extends Content {
  signers?: Signer[]
  isUnanimous?: boolean
  round?: number
  proposals?: number
}

export interface Ran {
  ledger: Ledger
  outputs: UserOutput[]
  answers: RecordedAnswers
}

export class PaperNetwork implements ProofLedgers {
  readonly genesis: Genesis
  readonly id: Hash
  config: ConsensusConfig
  tip: Ledger
  /** Without it, ledgers keep the plain hash of the time before a network's first signed request. */
  hasSummaries = true
  readonly #records = new Map<number, Uint8Array>()
  readonly #milestones: number[] = []
  readonly #configs = new Map<Hash, ConsensusConfig>()
  #outputs: UserOutput[] = []
  #nonces = 0

  constructor(config = configOf(SIGNERS.slice(0, 4)), contractId = GENESIS.contractId) {
    this.genesis = { ...GENESIS, contractId, config }
    this.tip = genesisLedger(this.genesis)
    this.id = this.tip.header.networkId
    this.config = config
    this.#configs.set(configHashOf(config), config)
  }

  /** The full id of the network's first validators. */
  get firstId(): string {
    const { unl } = this.genesis.config
    return formatNetworkId(this.id, {
      since: 0,
      needed: Math.floor((unl.length - 1) / 3) + 1,
      prefixes: unl.map(prefixOf)
    })
  }

  getGenesis = () => this.genesis
  getConfig = async (hash: Hash) => this.#configs.get(hash) ?? null
  linkRecord = async (seq: number) => this.#records.get(seq) ?? null
  async *milestones(): AsyncGenerator<Uint8Array> {
    for (const seq of this.#milestones) yield this.#records.get(seq) as Uint8Array
  }

  /** Nothing here checks a user's signature. */
  batch(user: string, messages: (string | Uint8Array)[], isRaw = false): LedgerInput {
    const nonce = blake3(utf8(`nonce ${this.#nonces++}`)).subarray(0, 16)
    const content = encodeRequestBatch({
      networkId: this.id,
      expiryMs: 2e12,
      nonce,
      isRaw,
      messages: messages.map(utf8)
    })
    return openBatch(user, content, new Uint8Array(64))
  }

  /** Closes a ledger that agrees on the last execution. */
  close({ signers, isUnanimous, round = 0, proposals, ...content }: Closing = {}): Ledger {
    const { unl, threshold } = this.config
    const users = content.users ?? [...new Set(content.inputs?.map(({ user }) => user))].sort()
    const result = { outputsRoot: outputsRootOf(this.#outputs), ...content.result }
    const plain = makeLedger(this.tip, { ...content, users, result })
    const hashes = Array.from({ length: proposals ?? unl.length }, (_, index) =>
      blake3Hex(utf8(`${plain.hash} ${index}`))
    )
    const taken = this.hasSummaries && { taken: { hash: plain.header.inputsHash, untilMs: 2e12 } }
    const header = { ...plain.header, support: 1, proposals: hashes.sort(), ...taken }
    const ledger = { ...plain, header, hash: ledgerHashOf(header) }
    const voters = signers ?? signersOf(this.config).slice(isUnanimous ? 0 : -quorumOf(unl.length, threshold))
    return this.#append(ledger, certify(ledger, voters, round, isUnanimous ? 'prevote' : 'precommit'))
  }

  recover(signers: Signer[]): Ledger {
    const result = { status: 'ok' as const, stateRoot: GENESIS.stateRoot, outputsRoot: outputsRootOf(this.#outputs) }
    const { ledger, certificate } = buildRecovery(this.tip, this.config, result, configOf(signers).unl)
    return this.#append(ledger, certificate)
  }

  /** Closes and executes a ledger. */
  run(inputs: LedgerInput[], closing: Closing = {}, contract = shout): Ran {
    const ledger = this.close({ inputs, ...closing })
    const outputs = recordAnswers(ledger, this.config, contract(ledger, this.config))
    this.#outputs = outputs
    return { ledger, outputs, answers: RecordedAnswers.open(ledger, this.config, outputs) as RecordedAnswers }
  }

  /** The receipts of all requests of a ledger, as they come out of a file. The next ledger must have closed. */
  async receipts({ ledger, answers }: Ran): Promise<Receipt[]> {
    const shared = await new LedgerProofs(this).prove(answers)
    const receipts = ledger.inputs.flatMap(({ id, user, content }) => {
      const place = answers.batches.get(id)
      if (place === undefined) return []
      const paths = pathsOf(answers, place, answerHashes.secret(Buffer.from(user, 'hex'), content))
      return buildReceipts({ user, content, answers: answers.answersOf(place), proof: { ledger: shared, paths } })
    })
    return JSON.parse(JSON.stringify(receipts))
  }

  /** The receipt of one request, in a ledger of its own. */
  async receiptOf(user: string, message: string | Uint8Array, next: Closing = {}): Promise<Receipt> {
    const ran = this.run([this.batch(user, [message])])
    this.close(next)
    return (await this.receipts(ran))[0] as Receipt
  }

  #append(ledger: Ledger, certificate: Certificate): Ledger {
    const { seq } = ledger.header
    this.#records.set(seq, encodeLinkRecord(ledger, certificate, this.config.unl))
    if (ledger.config !== null) {
      this.#milestones.push(seq)
      this.#configs.set(configHashOf(ledger.config), ledger.config)
      this.config = ledger.config
    }
    this.#outputs = []
    this.tip = ledger
    return ledger
  }
}
