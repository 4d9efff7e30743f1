import { setMaxListeners } from 'node:events'
import { pino } from 'pino'
import { afterEach, beforeEach, expect, it, vi } from 'vitest'
import { blake3, blake3Hex, createKeyPair, Signer, verifySignature } from '../../../../src/base/crypto/index.ts'
import type { Ledger, UserOutput } from '../../../../src/base/model/index.ts'
import { RequestError } from '../../../../src/network/errors.ts'
import { jsonCodec } from '../../../../src/users/hotpocket/json-codec.ts'
import { OutputProofs, type OutputProofsOptions } from '../../../../src/users/hotpocket/service/output-proofs.ts'
import { SIGNATURE_WAIT_MS } from '../../../../src/users/hotpocket/service/output-queue.ts'
import { OutputTree } from '../../../../src/users/hotpocket/service/output-tree.ts'
import { encodeOutputSignature, STREAM_MS } from '../../../../src/users/hotpocket/service/wire.ts'

const USER = '0a'.repeat(32)
const STATE = '0b'.repeat(32)
const hex = (text: string) => Buffer.from(text, 'hex')
const outputsOf = (seq: number): UserOutput[] => [{ user: USER, content: Buffer.from(`out ${seq}`) }]
const pass = (ms = 0) => vi.advanceTimersByTimeAsync(ms)

type Path = (Buffer | string | null | Path)[]

/** The root as a client computes it. */
function rootOf(path: Path, own: Buffer): Buffer {
  const hashes = path.map((item) =>
    Array.isArray(item) ? rootOf(item, own) : typeof item === 'string' ? hex(item) : (item ?? own)
  )
  return blake3(Buffer.concat(hashes))
}

/** A validator whose requests go straight to the handlers of the others. */
class Member {
  readonly signer = new Signer(createKeyPair())
  readonly key = this.signer.publicKey
  readonly unreached: string[] = []
  readonly report = vi.fn()
  proofs!: OutputProofs
  handler!: (request: Uint8Array, from: string, signal: AbortSignal) => AsyncIterable<Uint8Array>
  tipSeq = 1

  start(): Promise<void> {
    const unl = members.map(({ key }) => key)
    const find = (key: string) => members[unl.indexOf(key)] as Member
    this.proofs = new OutputProofs({
      signer: this.signer,
      signal: stopping.signal,
      log: pino({ level: 'silent' }),
      chain: { agreed: { unl }, isValidator: (key: string) => unl.includes(key) },
      ledgers: {
        tip: () => ({ seq: this.tipSeq, hash: STATE }),
        header: async (seq: number) => ({ result: { status: seq > 1 ? 'ok' : 'void', stateRoot: STATE } }),
        getOutputs: async (seq: number) => outputsOf(seq)
      },
      network: {
        on: () => {},
        report: this.report,
        peer: find,
        connected: () => unl.filter((key) => key !== this.key && !this.unreached.includes(key)),
        handle: (_name: string, _version: number, _limits: object, handler: Member['handler']) => {
          this.handler = handler
        },
        requestStream: (peer: string, _name: string, body: Uint8Array) => {
          requests++
          return find(peer).handler(body, this.key, new AbortController().signal)
        }
      }
    } as unknown as OutputProofsOptions)
    return this.proofs.start()
  }
}

let members: Member[]
let stopping: AbortController
let requests: number
/** Each output that the user got, with the number of its signatures. */
let got: string[]
const member = (index: number) => members[index] as Member

const recipient = {
  user: USER,
  codec: jsonCodec,
  link: {
    send(bytes: Uint8Array): boolean {
      const { outputs, hash_tree: path, unl_sig: pairs } = JSON.parse(String(bytes))
      const root = rootOf(path, blake3(Buffer.concat([hex(`ed${USER}`), Buffer.from(outputs[0])])))
      const isValid = pairs.every(([key, sig]: [string, string]) => verifySignature(key.slice(2), root, hex(sig)))
      return got.push(`${outputs}: ${isValid ? pairs.length : 'invalid'}`) > 0
    }
  }
}
const connect = () => member(0).proofs.audience.add(recipient)

async function start(count: number): Promise<void> {
  members = Array.from({ length: count }, () => new Member())
  for (const each of members) await each.start()
}

async function execute(seq: number, indexes: number[], stateRoot = STATE): Promise<void> {
  for (const each of indexes.map(member)) {
    each.proofs.settled({ seq, stateRoot, outputs: outputsOf(seq) })
    each.proofs.deliver({ seq, stateRoot, outputs: outputsOf(seq) })
    each.tipSeq = seq + 1
    each.proofs.ledgerClosed({ header: { seq: seq + 1 }, hash: STATE, config: null } as Ledger)
  }
  await pass()
}

beforeEach(async () => {
  vi.useFakeTimers()
  stopping = new AbortController()
  setMaxListeners(0, stopping.signal)
  requests = 0
  got = []
  await start(4)
})

afterEach(async () => {
  stopping.abort()
  await pass()
  const timers = vi.getTimerCount()
  vi.useRealTimers()
  expect(timers).toBe(0)
})

it.each([1, 15, 16, 17, 255, 256, 300])('each of %i users has a path to the root', (count) => {
  const users = Array.from({ length: count }, (_, index) => blake3Hex(Buffer.from(`${index}`)))
  const content = Buffer.from('\0\0\0\x01a\0\0\0\0\0\0\0\x02bc')
  const tree = new OutputTree(
    users.map((user) => ({ user, content })),
    STATE,
    { interface: 'hotpocket' }
  )
  for (const user of users) expect(rootOf(tree.proofOf(user).path, blake3(hex(`ed${user}616263`)))).toEqual(tree.root)
})

it('nobody signs or asks while no user is connected', async () => {
  const sign = vi.spyOn(member(1).signer, 'sign')
  await execute(1, [0, 1, 2, 3])
  expect([requests, sign.mock.calls.length]).toEqual([0, 0])
  connect()
  member(0).proofs.audience.remove(recipient)
  await pass(3 * STREAM_MS)
  sign.mockClear()
  await execute(2, [0, 1, 2, 3])
  expect([requests, sign.mock.calls.length]).toEqual([3, 0])
})

it('outputs and what follows them wait in order for 80 %, across renewed streams', async () => {
  await start(5)
  connect()
  await pass(STREAM_MS - 1)
  await execute(1, [0, 1, 2])
  member(0).proofs.afterOutputs(() => got.push('notice'))
  await execute(2, [0, 1, 2])
  await pass(2)
  expect(got).toEqual([])
  await execute(2, [3])
  expect(got).toEqual(['out 1: 4', 'notice', 'out 2: 4'])
})

it('a silent validator delays one output, and is awaited again when it has caught up', async () => {
  connect()
  await execute(1, [0, 1, 2])
  await pass(SIGNATURE_WAIT_MS)
  await execute(2, [0, 1, 2])
  expect(got).toEqual(['out 1: 3', 'out 2: 3'])
  await execute(2, [3])
  await execute(3, [0, 1, 2, 3])
  expect(got[2]).toBe('out 3: 4')
})

it.each<[string, () => unknown]>([
  ['is down', () => members.map(({ unreached }) => unreached.push(member(3).key))],
  ['signs another root', () => execute(1, [3], USER)],
  [
    'runs an older release',
    () =>
      vi.spyOn(member(3), 'handler').mockImplementation(() => {
        throw new RequestError('unsupported', 'unknown')
      })
  ]
])('an output is sent immediately, without a validator that %s', async (_, prepare) => {
  await prepare()
  connect()
  await execute(1, [0, 1, 2])
  expect(got).toEqual(['out 1: 3'])
})

it('signatures of validators that are out of reach come through another', async () => {
  member(0).unreached.push(member(2).key, member(3).key)
  connect()
  for (const seq of [1, 2]) {
    await execute(seq, [0, 1, 2, 3])
    await pass(STREAM_MS)
  }
  expect(got).toEqual(['out 1: 4', 'out 2: 4'])
})

it('a flood of signatures is not read, and a repeated one is reported', async () => {
  let sent = 0
  for (const step of [0, 1]) {
    member(2 + step).handler = async function* () {
      for (let seq = 1; ++sent < 5000; seq += step) yield encodeOutputSignature({ seq, signature: Buffer.alloc(64) })
    }
  }
  connect()
  await pass()
  expect(sent).toBeLessThan(200)
  expect(member(0).report.mock.calls).toEqual([[member(2).key, 'wrong-answer', expect.any(String)]])
})

it('a node that stops sends its waiting outputs', async () => {
  connect()
  await execute(1, [0, 1])
  stopping.abort()
  expect(got).toEqual(['out 1: 2'])
})
