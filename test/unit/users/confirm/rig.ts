/** Validators with the real service `confirm` and real user ports, around ledgers and a peer network in memory. */
import { pino } from 'pino'
import { onTestFinished } from 'vitest'
import { encodeFrame, NO_ID } from '../../../../src/base/codec/frames.ts'
import type { Signer } from '../../../../src/base/crypto/index.ts'
import type { RequestHandler } from '../../../../src/network/requests/server.ts'
import { ConfirmCalls } from '../../../../src/users/confirm/service/confirm-calls.ts'
import { createSubscribeCalls } from '../../../../src/users/events/by-web-socket.ts'
import { readState } from '../../../../src/users/events/service/read-state.ts'
import {
  type CallService,
  createPrototypeProtocol,
  ReadError,
  type Reads,
  RequestCalls
} from '../../../../src/users/index.ts'
import type { Submission } from '../../../../src/users/requests/types.ts'
import type { Call } from '../../../../src/users/websocket/calls.ts'
import { type Carry, PaperNodes } from '../../client/paper-nodes.ts'
import { MemoryArchive, startNode, timeOf } from '../events/rig.ts'
import { startServer } from '../helpers.ts'
import { PaperNetwork, signersOf } from '../requests/rig.ts'

/** Serves a call in place of an honest node. `ask` gives the honest answer to any body. */
export type Cheat = (call: Call, body: Buffer, ask: (body: Buffer) => Promise<Buffer>) => unknown

export class Validator {
  readonly signer: Signer
  readonly events: ReturnType<typeof startNode>
  readonly calls: ConfirmCalls
  readonly reads: Reads & { arrived(): void }
  /** Without it, the validator is of an older release. */
  handler: RequestHandler | undefined
  isBehind = false
  readCount = 0
  /** The full id that it tells its users. */
  toldId = ''
  contract = (text: string, seq: number): string | Promise<string> => `${text} at ${seq}`

  constructor(signer: Signer, site: Site, ledgers: string[]) {
    this.signer = signer
    this.events = startNode(new MemoryArchive([...ledgers]), { findLag: () => (this.isBehind ? 'it lags' : null) })
    const { network } = site
    const { hub, log } = this.events
    const stopping = new AbortController()
    onTestFinished(() => stopping.abort())
    const findCutOff = () => (this.isBehind ? { seq: log.head.seq, ageMs: 1, reason: 'it lags' } : null)
    this.reads = {
      isEnabled: true,
      toldSeq: 0,
      arrived: () => {},
      get cutOff() {
        return findCutOff()
      },
      readWithSeq: async (_user, content, _signal, { after = 0, acceptsStale } = {}) => {
        const { seq } = log.head
        if (this.isBehind && !acceptsStale) throw new ReadError('unavailable', 'it is cut off')
        if (after > seq) throw new ReadError('unavailable', 'it is behind')
        this.readCount++
        const text = Buffer.from(content).toString().trim()
        const payload = Buffer.from(await this.contract(text, seq))
        const kind = text === 'no' ? 'error' : text === 'rows' ? 'json' : 'text'
        return { seq, outputs: [encodeFrame({ id: NO_ID, kind, payload })] }
      }
    }
    this.calls = new ConfirmCalls({
      networkId: network.id,
      signer,
      chain: {
        agreed: network.config,
        isValidator: (key) => network.config.unl.includes(key),
        dates: { fullIdOf: () => this.toldId }
      },
      ledgers: network,
      reads: this.reads,
      events: { hub, isBehind: () => this.isBehind },
      clock: { now: () => timeOf(log.head.seq) },
      engine: {
        status: {
          isBusy: false,
          get connectedValidators() {
            return site.keys.filter((key) => key !== signer.publicKey)
          }
        }
      },
      network: {
        peer: () => ({ latencyMs: 1 }),
        handle: async (_name, _version, _options, handler) => {
          this.handler = handler
          return async () => {}
        },
        async *requestStream(peer, _name, body, options) {
          await new Promise(setImmediate)
          const { handler } = site.at(site.keys.indexOf(peer))
          if (handler === undefined) throw new Error('unsupported')
          const signal = AbortSignal.any([options!.signal!, stopping.signal])
          yield* handler(body, signer.publicKey, signal) as AsyncIterable<Uint8Array>
        }
      },
      signal: stopping.signal,
      log: pino({ level: 'silent' })
    })
    void this.calls.channels.serve()
  }
}

export class Site {
  readonly network: PaperNetwork
  readonly validators: Validator[]
  readonly keys: string[]
  readonly paper: PaperNodes

  /** @param ledgers the events of the stored ledgers, from the genesis on */
  constructor(network = new PaperNetwork(), ledgers = ['', '']) {
    this.network = network
    this.paper = new PaperNodes(network)
    this.validators = signersOf(network.config).map((signer) => new Validator(signer, this, ledgers))
    this.keys = this.validators.map(({ signer }) => signer.publicKey)
  }

  at(index: number): Validator {
    return this.validators[index] as Validator
  }

  close(lines = ''): void {
    for (const { events } of this.validators) events.close(lines)
  }

  /** Opens a user port at a validator. Its conduct can be changed at any time. */
  async open(index = 0, conduct: { confirm?: Cheat; subscribe?: (call: Call) => unknown; carry?: Carry } = {}) {
    const { calls, reads, events } = this.at(index)
    const got: Submission[] = []
    const submit = async (submission: Submission) => {
      got.push(submission)
      return (conduct.carry ?? this.paper.run)(submission)
    }
    const limits = { messageBytes: 65_536, messagesPerMinute: 100_000 }
    const terms = { networkId: this.network.id, signedOnly: false, inputBytes: 65_536, ...limits }
    const stream = createSubscribeCalls({
      subscribe: (subscriber) => events.hub.subscribe(subscriber),
      readState: (...read) => readState(reads, ...read)
    })
    const askFor = (call: Call) => (body: Buffer) =>
      new Promise<Buffer>((resolve) => {
        const answer = (...parts: Uint8Array[]) => resolve(Buffer.concat(parts))
        const { link, user, signal } = call
        calls.serve({ link, user, signal, answer, refuse: call.refuse.bind(call) } as Call, body)
      })
    const services: CallService[] = [
      new RequestCalls({ submit }, () => ({ ...terms, fits: () => 1024, timeMs: Date.now() })),
      { ...stream, serve: (call, body) => void (conduct.subscribe ?? stream.serve)(call, body) },
      {
        kind: calls.kind,
        name: calls.name,
        describe: () => calls.describe(),
        serve: (call, body) =>
          void (conduct.confirm ? conduct.confirm(call, Buffer.from(body), askFor(call)) : calls.serve(call, body))
      }
    ]
    const node = await startServer({ limits, protocol: createPrototypeProtocol(reads, services) })
    onTestFinished(() => node.server.stop())
    return { ...node, conduct, got }
  }
}
