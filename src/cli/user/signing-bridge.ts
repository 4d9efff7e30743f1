import { type Document, deserialize } from 'bson'
import { inputIdOf } from '../../base/codec/input-id.ts'
import { blake3Hex, type KeyPair, Signer } from '../../base/crypto/index.ts'
import type { Hash } from '../../base/model/index.ts'
import type { WebSocketLike } from '../../client/node.ts'
import { bsonCodec } from '../../users/hotpocket/bson-codec.ts'
import { jsonCodec } from '../../users/hotpocket/json-codec.ts'
import { asBuffer, type Message } from '../../users/hotpocket/values.ts'
import { CloseCode } from '../../users/server/close-codes.ts'
import type { UserNotice } from '../../users/server/user-protocol.ts'
import { encodeChallenge, encodeNotice } from '../../users/websocket/protocol.ts'
import { encodeReadAnswer, encodeReadRefusal, HEAD_BYTES } from '../../users/websocket/reads.ts'

const BATCH_INPUTS = 64
const CONCURRENT_READS = 64
const NORMAL_CLOSURE = 1000
const EXPIRED = 'the node says that an input has expired, which it cannot prove'

interface Input {
  ordinal: number
  content: Buffer
}

/**
 * Lets the client library, which speaks the protocol of a `pubport`, talk to an `hpport`, which speaks that of
 * HotPocket 0.6. It translates the messages both ways, and signs each input with a nonce and an expiry ledger.
 *
 * Each input is signed once. A node that lies about an expiry could run every further copy too, so its word ends the
 * connection, and leaves the input in doubt. A batch is sent only after every status of the previous one has arrived, so
 * that no later batch follows such an input.
 */
export class SigningBridge {
  readonly #socket: WebSocketLike
  readonly #signer: Signer
  readonly #toClient: (data: string | ArrayBuffer) => void
  #challenge = ''
  #helo: { sig: string; readTag?: string } | null = null
  #ordinal = 0
  #nonce = 0
  #queued: Input[] = []
  #isSending = false
  /** The batch that waits for its statuses, by input hash. */
  readonly #sent = new Map<Hash, Input>()
  /** The ids by which the client knows its accepted inputs, until they are settled. */
  readonly #accepted = new Map<Hash, Hash>()
  /** The outputs of each unfinished read, by the head of its request. */
  readonly #reads = new Map<string, Uint8Array[]>()

  constructor(socket: WebSocketLike, keyPair: KeyPair, toClient: (data: string | ArrayBuffer) => void) {
    this.#socket = socket
    this.#signer = new Signer(keyPair)
    this.#toClient = toClient
  }

  get queuedBytes(): number {
    return this.#queued.reduce((sum, { content }) => sum + content.length, 0)
  }

  /** Passes on the node's first message. The client refuses the empty challenge that stands for any other server. */
  challenge(data: Buffer): void {
    const { challenge, recoveries } = jsonCodec.decode(data) ?? {}
    if (typeof challenge === 'string' && /^[0-9a-f]{64}$/.test(challenge)) this.#challenge = challenge
    this.#toClient(encodeChallenge(this.#challenge, Array.isArray(recoveries) ? recoveries : undefined).toString())
  }

  fromClient(data: Buffer): void {
    const head = data.toString('hex', 0, HEAD_BYTES)
    if (this.#helo === null) {
      this.#helo = JSON.parse(data.toString())
      const response = { type: 'user_challenge_response', protocol: 'bson', notices: true }
      this.#socket.send(JSON.stringify({ ...response, pubkey: `ed${this.#signer.publicKey}`, sig: this.#helo?.sig }))
    } else if (this.#helo.readTag !== undefined && head.startsWith(this.#helo.readTag)) {
      this.#reads.set(head, [])
      // The client library judges a marked answer itself.
      this.#send({ type: 'contract_read_request', id: head, content: data.subarray(HEAD_BYTES), stale: true })
    } else {
      this.#queued.push({ ordinal: this.#ordinal++, content: data })
      if (!this.#isSending) this.#beginBatch()
    }
  }

  fromNode(data: Buffer): void {
    try {
      const { type, ...fields } = deserialize(data, { promoteBuffers: true })
      if (type === 'lcl_response') this.#sendBatch(fields.ledger_seq_no + fields.max_input_ledger_offset)
      else if (type === 'contract_input_status') this.#takeStatus(fields)
      else if (type === 'contract_output') for (const output of fields.outputs) this.#passBytes(output)
      else if (type === 'contract_read_response') this.#takeReadOutput(fields)
      else if (type === 'notice') this.#takeNotice(fields)
    } catch {
      this.#socket.close(CloseCode.protocolError, 'the node sent a malformed message')
    }
  }

  #beginBatch(): void {
    this.#isSending = this.#queued.length > 0
    if (this.#isSending) this.#send({ type: 'lcl' })
  }

  #sendBatch(maxSeq: number): void {
    for (const input of this.#queued.splice(0, BATCH_INPUTS)) {
      // HotPocket's clients take the time as nonce too, so a key can be used with both.
      this.#nonce = Math.max(this.#nonce + 1, Date.now())
      const container = bsonCodec.encode({ input: input.content, nonce: this.#nonce, max_ledger_seq_no: maxSeq })
      const sig = this.#signer.sign(container)
      this.#sent.set(blake3Hex(sig), input)
      this.#send({ type: 'contract_input', input_container: container, sig })
    }
  }

  #takeStatus({ input_hash: hashBytes, status, reason }: Document): void {
    const hash = Buffer.from(hashBytes).toString('hex')
    const input = this.#sent.get(hash)
    if (input === undefined) return
    if (reason === 'max_ledger_expired') return void this.#socket.close(NORMAL_CLOSURE, EXPIRED)
    this.#sent.delete(hash)
    const { ordinal, content } = input
    if (status === 'accepted')
      this.#accepted.set(hash, inputIdOf(this.#signer.publicKey, this.#challenge, ordinal, content))
    else this.#passNotice({ notice: 'input_refused', input: ordinal, reason })
    if (this.#sent.size === 0) this.#beginBatch()
  }

  #takeReadOutput({ reply_for: head, content, cut_off: mark }: Document): void {
    const outputs = this.#reads.get(head)
    if (outputs === undefined) return
    outputs.push(content)
    if (mark === undefined) return
    const read = Buffer.from(head, 'hex').readUInt32BE(HEAD_BYTES - 4)
    this.#passNotice({ notice: 'cut_off', read, seq: mark.seq, ageMs: mark.age_ms })
  }

  #takeNotice(fields: Document): void {
    const { notice, id, ids, code, reason } = fields
    if (notice === 'read_ended') {
      const head = Buffer.from(id, 'hex')
      const outputs = this.#reads.get(id) ?? []
      this.#reads.delete(id)
      this.#passBytes(code === undefined ? encodeReadAnswer(head, outputs) : encodeReadRefusal(head, code, reason))
    } else if (notice === 'inputs_settled') {
      this.#passNotice({ ...fields, notice, ids: ids.flatMap((hash: Hash) => this.#accepted.get(hash) ?? []) })
      for (const hash of ids) this.#accepted.delete(hash)
    } else {
      // The client assumes that a node serves no reads unless this notice comes before the rate.
      if (notice === 'input_rate' && this.#helo?.readTag)
        this.#passNotice({ notice: 'reads', concurrent: CONCURRENT_READS })
      this.#passNotice({ ...fields, notice })
    }
  }

  #passNotice(notice: UserNotice): void {
    this.#toClient(encodeNotice(notice).toString())
  }

  #passBytes(bytes: Uint8Array): void {
    this.#toClient(new Uint8Array(asBuffer(bytes)).buffer)
  }

  #send(message: Message): void {
    this.#socket.send(bsonCodec.encode(message) as Uint8Array<ArrayBuffer>)
  }
}
