import { pino } from 'pino'
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest'
import { decodeNplPayload, decodeSignedNpl } from '../../../../src/base/codec/index.ts'
import { createKeyPair, Signer } from '../../../../src/base/crypto/index.ts'
import { NplBridge } from '../../../../src/engine/replication/execution/npl-bridge.ts'

const networkId = 'ab'.repeat(32)
const lclOf = (seq: number): string => seq.toString(16).padStart(64, '0')

describe('the party line between nodes', () => {
  const bridges: NplBridge[] = []
  // The rates go by this clock, not by how fast the machine is.
  beforeEach(() => {
    vi.useFakeTimers()
  })
  afterEach(() => {
    vi.useRealTimers()
    for (const bridge of bridges.splice(0)) bridge.stop()
  })

  function makeBridge(options: Partial<ConstructorParameters<typeof NplBridge>[0]> = {}): NplBridge {
    const bridge = new NplBridge({
      networkId,
      signer: new Signer(createKeyPair()),
      log: pino({ level: 'silent' }),
      tipSeq: () => 3,
      isValidator: () => true,
      publish: () => {},
      observers: () => [],
      repeatTo: () => {},
      deliver: () => {},
      ...options
    })
    bridges.push(bridge)
    return bridge
  }

  it('carries messages and the end of them', () => {
    const received: unknown[] = []
    const to = makeBridge({ deliver: (message) => received.push(message) })
    const pair = createKeyPair()
    const from = makeBridge({ signer: new Signer(pair), publish: (bytes) => void to.receive(bytes, pair.publicKey) })
    from.send({ seq: 3, lcl: lclOf(3), ordinal: 0, data: Buffer.from('hello') })
    from.send({ seq: 3, lcl: lclOf(3), ordinal: 1, end: true })
    expect(received).toMatchObject([
      { sender: pair.publicKey, seq: 3, ordinal: 0 },
      { sender: pair.publicKey, seq: 3, ordinal: 1, end: true }
    ])
  })

  it('repeats an end to the late node alone, which does not pass an empty one on', () => {
    const pair = createKeyPair()
    const late = makeBridge()
    const validations: unknown[] = []
    const from = makeBridge({
      signer: new Signer(pair),
      publish: () => expect.fail('it was broadcast'),
      repeatTo: (peer, bytes) => validations.push([peer, late.receive(bytes, pair.publicKey)])
    })
    from.send({ seq: 3, lcl: lclOf(3), ordinal: 0, end: true }, 'late')
    expect(validations).toEqual([['late', 'ignore']])
  })

  it('repeats an end to observers once, and to nobody ahead of queued messages', () => {
    const repeated: string[] = []
    const bridge = makeBridge({ observers: () => ['observer'], repeatTo: (peer) => repeated.push(peer) })
    const about = { seq: 3, lcl: lclOf(3) }
    for (let ordinal = 0; ordinal < 1100; ordinal++) bridge.send({ ...about, ordinal, data: Buffer.from('x') })
    const end = { ...about, ordinal: 1100, end: true as const }
    bridge.send(end)
    bridge.send(end, 'early')
    vi.advanceTimersByTime(1000)
    for (const peer of ['late', 'later']) bridge.send(end, peer)
    expect(repeated).toEqual(['late', 'observer', 'later'])
  })

  it('sends no faster than peers take it, all of it in order', () => {
    const sent: number[] = []
    const bridge = makeBridge({
      publish: (bytes) => sent.push(decodeNplPayload(decodeSignedNpl(bytes).payload).ordinal)
    })
    for (let ordinal = 0; ordinal < 1500; ordinal++) {
      bridge.send({ seq: 3, lcl: lclOf(3), ordinal, data: Buffer.from('x') })
    }
    expect(sent.length).toBe(1000)
    vi.advanceTimersByTime(500)
    expect(sent.length).toBeGreaterThan(1140)
    expect(sent.length).toBeLessThanOrEqual(1150)
    vi.advanceTimersByTime(1300)
    expect(sent).toEqual(Array.from({ length: 1500 }, (_, ordinal) => ordinal))
  })

  it('takes no bytes for a message that has to wait for its turn', () => {
    let sent = 0
    const bridge = makeBridge({ publish: () => void sent++ })
    const send = (ordinal: number, bytes: number): void => {
      bridge.send({ seq: 3, lcl: lclOf(3), ordinal, data: Buffer.alloc(bytes) })
    }
    for (let ordinal = 0; ordinal < 1000; ordinal++) send(ordinal, 1)
    // All bytes of these may be sent in one burst.
    for (let ordinal = 1000; ordinal < 1060; ordinal++) send(ordinal, 128 * 1024)
    vi.advanceTimersByTime(210)
    expect(sent).toBe(1060)
  })

  it('drops what is left of a ledger when the next one begins', () => {
    const sent: number[] = []
    const bridge = makeBridge({ publish: (bytes) => sent.push(bytes.length) })
    for (let ordinal = 0; ordinal < 20; ordinal++) {
      bridge.send({ seq: 3, lcl: lclOf(3), ordinal, data: Buffer.alloc(1024 * 1024 - 4096) })
    }
    const before = sent.length
    expect(before).toBeLessThan(20)
    bridge.send({ seq: 4, lcl: lclOf(4), ordinal: 0, end: true })
    expect(sent.length).toBeLessThanOrEqual(before + 1)
  })

  it('drops nothing for an answer to a node that is late with the ledger before', () => {
    const sent: string[] = []
    const bridge = makeBridge({
      publish: (bytes) => {
        const { seq, ordinal, data } = decodeNplPayload(decodeSignedNpl(bytes).payload)
        sent.push(`${seq} ${data === null ? 'end' : ordinal}`)
      }
    })
    for (let ordinal = 0; ordinal < 1001; ordinal++) {
      bridge.send({ seq: 4, lcl: lclOf(4), ordinal, data: Buffer.from('x') })
    }
    bridge.send({ seq: 3, lcl: lclOf(3), ordinal: 0, end: true })
    bridge.send({ seq: 4, lcl: lclOf(4), ordinal: 1001, data: Buffer.from('x') })
    vi.advanceTimersByTime(100)
    expect(sent.slice(1000).sort()).toEqual(['3 end', '4 1000', '4 1001'])
  })

  it('takes what comes through others as far as their author has time left, and tells it from what comes straight', () => {
    const author = createKeyPair()
    const relay = createKeyPair().publicKey
    // By this clock each message takes 10 ms.
    const to = makeBridge({ deliver: () => void vi.advanceTimersByTime(10) })
    const validations: string[] = []
    let [ordinal, by] = [0, relay]
    const from = makeBridge({
      signer: new Signer(author),
      publish: (bytes) => void validations.push(to.receive(bytes, by))
    })
    const say = () => from.send({ seq: 3, lcl: lclOf(3), ordinal: ordinal++, data: Buffer.from('x') })
    for (let index = 0; index < 300; index++) say()
    expect(validations.slice(0, 20)).toEqual(new Array(20).fill('uncharged'))
    expect(validations.slice(200)).toEqual(new Array(100).fill('ignore'))
    by = author.publicKey
    say()
    expect(validations.at(-1)).toBe('accept')
    // Another author has a share of its own.
    by = relay
    const other = makeBridge({ publish: (bytes) => void validations.push(to.receive(bytes, by)) })
    other.send({ seq: 3, lcl: lclOf(3), ordinal: 0, end: true })
    expect(validations.at(-1)).toBe('uncharged')
  })

  it('checks nothing twice, and nothing of a ledger that is over or far ahead', () => {
    const author = createKeyPair()
    let delivered = 0
    const to = makeBridge({ tipSeq: () => 100, deliver: () => delivered++ })
    const said: Uint8Array[] = []
    const from = makeBridge({ signer: new Signer(author), publish: (bytes) => said.push(bytes) })
    for (const seq of [100, 101, 50, 150]) from.send({ seq, lcl: lclOf(seq), ordinal: 0, data: Buffer.from('x') })
    const hear = () => said.map((bytes) => to.receive(bytes, author.publicKey))
    expect(hear()).toEqual(['accept', 'accept', 'ignore', 'ignore'])
    expect(hear()).toEqual(['ignore', 'ignore', 'ignore', 'ignore'])
    expect(delivered).toBe(2)
    // An end is told again to who comes late, and may have been too late for the first.
    said.length = 0
    from.send({ seq: 100, lcl: lclOf(100), ordinal: 1, end: true })
    expect([...hear(), ...hear()]).toEqual(['accept', 'accept'])
  })

  it('takes nothing of strangers, of other networks, or forged', () => {
    const received: unknown[] = []
    const known = createKeyPair()
    const to = makeBridge({
      isValidator: (key) => key === known.publicKey,
      deliver: (message) => received.push(message)
    })
    const validations: string[] = []
    const publish = (bytes: Uint8Array): void => void validations.push(to.receive(bytes, known.publicKey))
    makeBridge({ publish }).send({ seq: 3, lcl: lclOf(3), ordinal: 0, end: true })
    makeBridge({ signer: new Signer(known), networkId: 'cd'.repeat(32), publish }).send({
      seq: 3,
      lcl: lclOf(3),
      ordinal: 0,
      end: true
    })
    expect(validations).toEqual(['ignore', 'reject'])
    expect(to.receive(Buffer.from('garbage'), known.publicKey)).toBe('reject')
    expect(received).toEqual([])
  })
})
