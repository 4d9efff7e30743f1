import { isDeepStrictEqual } from 'node:util'
import { openBatch } from '../../../src/base/codec/index.ts'
import { answerHashes } from '../../../src/base/codec/receipts/answers-record.ts'
import { decodeRequestBatch, encodeRequestBatch, REQUEST_BATCH } from '../../../src/base/codec/request-batch.ts'
import { Calls } from '../../../src/client/calls/calls.ts'
import { HotPocketClientError } from '../../../src/client/errors.ts'
import { readNotice } from '../../../src/client/messages.ts'
import { withDefaults } from '../../../src/client/options.ts'
import { BatchMaker, type BatchParts, type SignedBatch } from '../../../src/client/signed/batch.ts'
import { decodeAnswers, type Reply } from '../../../src/client/signed/outcome.ts'
import { Terms } from '../../../src/client/signed/terms.ts'
import type { WebSocketLike } from '../../../src/client/web-socket.ts'
import { RequestCalls } from '../../../src/users/index.ts'
import { LedgerProofs } from '../../../src/users/requests/service/ledger-proofs.ts'
import { pathsOf } from '../../../src/users/requests/service/request-service.ts'
import type { Submission } from '../../../src/users/requests/types.ts'
import type { ProtocolLink } from '../../../src/users/server/user-protocol.ts'
import { OpenCalls } from '../../../src/users/websocket/calls.ts'
import { encodeNotice } from '../../../src/users/websocket/protocol.ts'
import { encodeAnswers } from '../../../src/users/websocket/request-calls.ts'
import { PaperNetwork } from '../../unit/users/requests/rig.ts'
import { claim, target } from '../engine/target.ts'
import { NETWORK_ID } from './codec.ts'
import { textOf, USERS, utf8 } from './shared.ts'

const TAG = Buffer.alloc(16, 0xc4)
const ID = new Uint8Array(4)
const USER = USERS[0] as string
const MESSAGES = ['add 5', 'no'].map(utf8)
const SOCKET = { send: () => {} } as unknown as WebSocketLike
const TERMS = { networkId: NETWORK_ID, timeMs: 1, signedOnly: false }
const LIMITS = { inputBytes: 4096, messageBytes: 4096 }

function openCalls(link: Partial<ProtocolLink>, submit: (submission: Submission) => void): OpenCalls {
  const requests = { submit: (submission: Submission) => new Promise<never>(() => submit(submission)) }
  const service = new RequestCalls(requests, () => ({ ...TERMS, ...LIMITS, fits: () => 1024 }))
  return new OpenCalls(link as ProtocolLink, [service], USER, TAG)
}

const makeBatch = (parts: BatchParts, sign: boolean) =>
  new BatchMaker({ publicKey: USER, secretKey: new Uint8Array(64) }, withDefaults({ sign })).make(parts)

/** A batch of the client, and the true reply to it with its proof. */
async function answerBatch(): Promise<{ batch: SignedBatch; reply: Buffer; truth: unknown }> {
  const network = new PaperNetwork()
  const parts = { network: network.id, nodeMs: 0, lifeMs: 1, isRaw: false, wantsReceipts: true, messages: MESSAGES }
  const batch = makeBatch(parts, false)
  const { content } = batch
  const input = openBatch(USER, content, new Uint8Array(64))
  const { ledger, answers: record } = network.run([input])
  network.close()
  const place = record.batches.get(input.id)!
  const paths = pathsOf(record, place, answerHashes.secret(Buffer.from(USER, 'hex'), content))
  const proof = { ledger: await new LedgerProofs(network).prove(record), paths }
  const answers = record.answersOf(place)
  const truth = answers.map((answer) => [answer?.kind, textOf(answer!.payload), ledger.header.seq])
  return { batch, reply: encodeAnswers({ status: 'answered', seq: ledger.header.seq, answers, proof }), truth }
}

export const callTargets = [
  target('user-calls', 'a call is refused or submitted, and counted once', () => {
    const batch = { networkId: NETWORK_ID, expiryMs: 1, nonce: new Uint8Array(16), isRaw: false, messages: MESSAGES }
    const call = Buffer.concat([ID, Uint8Array.of(1, 1), new Uint8Array(64), encodeRequestBatch(batch)])
    return {
      shape: 'bytes',
      errors: [],
      seeds: [call, Uint8Array.of(...ID, 0), Uint8Array.of(...ID, 2), ID],
      run: (input) => {
        const seen = { counted: 0, ends: [] as string[] }
        const link: Partial<ProtocolLink> = {
          signal: new AbortController().signal,
          count: () => void seen.counted++,
          send: (reply) => seen.ends.push(JSON.parse(textOf(reply.subarray(21))).code) > 0,
          close: (_, reason) => void seen.ends.push(reason)
        }
        const calls = openCalls(link, ({ content, signature }) => {
          claim(signature.length === 64, 'a signature of another length was submitted')
          claim(decodeRequestBatch(content).messages.length > 0, 'an empty batch was submitted')
          seen.ends.push('submitted')
        })
        claim(calls.take(Buffer.concat([TAG, input])), 'a tagged message was left to be an input')
        claim(seen.ends.length === (input[4] === 0 ? 0 : 1), `a call ended ${seen.ends.length} times`)
        claim(input.length <= 4 || seen.counted === 1, `a call was counted ${seen.counted} times`)
        return seen.ends[0]
      }
    }
  }),
  target('client-replies', 'whatever a node replies to a batch, only the true answers pass for proven', async () => {
    const { batch, reply, truth } = await answerBatch()
    const refusal = { code: 'void', reason: 'why', status: 'not_executed', seq: 2, timeMs: 5 }
    const answers = [null, { kind: 'json' as const, payload: utf8('5') }]
    const unproven = encodeAnswers({ status: 'answered', seq: 1, answers, noProof: 'why' })
    return {
      shape: 'bytes',
      errors: [],
      maxBytes: 8192,
      words: ['refused', 'unknown', 'expired', 'forgotten', 'answers_dropped', 'null', '[]', '{}'],
      seeds: [
        Buffer.concat([Uint8Array.of(0), reply]),
        Buffer.concat([Uint8Array.of(0), unproven]),
        utf8(`\x01${JSON.stringify(refusal)}`)
      ],
      run: (input) => {
        const calls = new Calls('ws://node', SOCKET, TAG)
        const replies: Reply[] = []
        batch.submit(
          calls,
          (each) => replies.push(each),
          () => {}
        )
        calls.takeReply(Buffer.concat([TAG, ID, input]))
        const [taken] = replies
        if (taken === undefined) return 'nothing'
        const results = taken.status === 'answered' ? batch.check(taken) : taken
        if (!Array.isArray(results)) {
          const error = batch.explain(results, 'ws://node')
          claim(error instanceof HotPocketClientError, 'a reply has no error')
          return error.code
        }
        const told = results.map(({ answer, seq }) => [answer?.kind, answer && textOf(answer.payload), seq])
        claim(isDeepStrictEqual(told, truth), 'a false answer was taken for proven')
        claim(decodeAnswers(input.subarray(1), MESSAGES.length).status === 'answered', 'a reply decodes in two ways')
        return 'proven'
      }
    }
  }),
  target(
    'client-terms',
    "a node's notice of its calls is ignored, or gives terms under which a batch can be made",
    () => ({
      shape: 'json',
      errors: [],
      words: ['kinds', 'request', 'network', 'timeMs', 'batchBytes', 'batchMessages'],
      seeds: [encodeNotice(openCalls({}, () => {}).notice)],
      run: (input) => {
        const notice = readNotice(Buffer.from(input).toString())
        const calls = new Calls('ws://node', SOCKET, TAG)
        if (notice !== null) calls.takeNotice(notice)
        const terms = Terms.of(calls)
        if (terms === null) return 'none'
        const { network, nodeMs, batchMessages } = terms
        claim(
          batchMessages >= 1 && batchMessages <= REQUEST_BATCH.messages,
          `a batch may have ${batchMessages} messages`
        )
        const parts = { network, nodeMs, lifeMs: 1000, isRaw: false, wantsReceipts: false, messages: MESSAGES }
        const { expiryMs } = decodeRequestBatch(makeBatch(parts, true).content)
        claim(expiryMs <= Date.now() + 1000, 'a node has made a request live longer')
        return 'terms'
      }
    })
  )
]
