import { afterEach, beforeEach, expect, it, vi } from 'vitest'
import { HotPocketClientError } from '../../../src/client/errors.ts'
import { Reader } from '../../../src/client/reading.ts'
import { PendingReads } from '../../../src/client/reads.ts'
import type { InDoubtBatches } from '../../../src/client/signed/in-doubt-batches.ts'
import { Transfers } from '../../../src/client/transfers.ts'
import { withDeadline } from '../../../src/client/waiting.ts'
import type { WebSocketLike } from '../../../src/client/web-socket.ts'
import { encodeReadAnswer, HEAD_BYTES } from '../../../src/users/websocket/reads.ts'

beforeEach(() => void vi.useFakeTimers())
afterEach(() => void vi.useRealTimers())

/** Each node runs one read at a time, and answers with its own number. */
function readerOf(...nodes: { takesMs: number; isCutOff?: boolean }[]) {
  const readCurrent = (timeoutMs = 60_000): Promise<unknown> =>
    withDeadline({ timeoutMs }, async (ending) => (await reader.readCurrent(Uint8Array.of(1), 0, ending))[0]).catch(
      (error: HotPocketClientError) => `${error.code}: ${error.message}`
    )
  const client = {
    moves: 0,
    spares: [] as AbortSignal[],
    read: (): Promise<unknown> => withDeadline({}, read),
    readCurrent
  }
  const connect = (): PendingReads => {
    const at = client.moves % nodes.length
    const send = (message: Uint8Array) =>
      setTimeout(() => {
        const id = Buffer.from(message).readUInt32BE(HEAD_BYTES - 4)
        if (nodes[at]?.isCutOff) reads.takeMark({ notice: 'cut_off', read: id, seq: 1, ageMs: 1 })
        reads.takeAnswer(encodeReadAnswer(message.subarray(0, HEAD_BYTES), [Uint8Array.of(at)]))
      }, nodes[at]?.takesMs)
    const reads = new PendingReads({ send } as unknown as WebSocketLike, new Uint8Array(16))
    reads.takeNotice({ notice: 'reads', concurrent: 1 })
    return reads
  }
  let present = connect()
  const reader = new Reader({
    otherNodes: nodes.length - 1,
    patienceMs: 10_000,
    transfers: new Transfers(),
    inDoubt: { isEmpty: true } as InDoubtBatches,
    connect: () => present,
    readElsewhere: (_content, _after, signal) => {
      client.spares.push(signal)
      const at = (client.moves + 1) % nodes.length
      const result = { bytes: Uint8Array.of(at), cutOff: nodes[at]?.isCutOff ? { seq: 1, ageMs: 1 } : null }
      return new Promise((resolve) => setTimeout(resolve, nodes[at]?.takesMs, result))
    },
    isEnded: () => false,
    leave: (reads) => {
      reads.isLeft = true
      reads.lose(new HotPocketClientError('closed', 'left'))
      client.moves++
      present = connect()
      return true
    }
  })
  const read: Parameters<typeof withDeadline<unknown>>[1] = async (ending) =>
    (await reader.read(Uint8Array.of(1), 0, ending)).bytes[0]
  return client
}

async function readMany(client: { read(): Promise<unknown> }, count = 1): Promise<unknown[]> {
  const answers = Promise.all(Array.from({ length: count }, () => client.read()))
  await vi.runAllTimersAsync()
  return [...new Set(await answers)]
}

it('tries each node once while all are cut off, however many reads there are, and again a minute later', async () => {
  const nodes = [0, 1, 2].map(() => ({ takesMs: 1, isCutOff: true }))
  const client = readerOf(...nodes)
  expect([await readMany(client, 50), await readMany(client, 50), client.moves]).toEqual([[2], [2], 2])
  Object.assign(nodes[0] ?? {}, { isCutOff: false })
  vi.advanceTimersByTime(60_000)
  expect([await readMany(client, 50), client.moves]).toEqual([[0], 3])
})

it('stays with a node that works through a long queue of reads', async () => {
  const client = readerOf({ takesMs: 1000 }, { takesMs: 1000 })
  expect([await readMany(client, 50), client.moves]).toEqual([[0], 0])
})

it('lets a read end that takes every node nearly its whole timeout', async () => {
  const client = readerOf({ takesMs: 55_000 }, { takesMs: 55_000 })
  expect([await readMany(client), client.moves]).toEqual([[0], 0])
  expect(client.spares.map(({ aborted }) => aborted)).toEqual([true])
})

it('prefers a slow answer to that of a node that is cut off', async () => {
  const client = readerOf({ takesMs: 15_000 }, { takesMs: 1, isCutOff: true })
  expect([await readMany(client), client.moves]).toEqual([[0], 0])
})

it('leaves a silent node once for all its reads', async () => {
  const client = readerOf({ takesMs: 1_000_000 }, { takesMs: 1 })
  expect([await readMany(client, 50), client.moves, client.spares.length]).toEqual([[1], 1, 1])
})

const REFUSAL = expect.stringMatching(/^busy: the node is cut off from its network, .* `onCutOff`$/)

it('moves to a node that is current, for a caller who accepts no stale data', async () => {
  const client = readerOf({ takesMs: 1, isCutOff: true }, { takesMs: 1 })
  expect([await readMany({ read: client.readCurrent }, 50), client.moves]).toEqual([[1], 1])
})

it('waits for a node that is cut off for a moment, as after its start', async () => {
  const node = { takesMs: 1, isCutOff: true }
  setTimeout(() => Object.assign(node, { isCutOff: false }), 8000)
  expect(await readMany({ read: readerOf(node).readCurrent })).toEqual([0])
})

it('refuses stale data, at once if the outage lasts, and soon finds a node that is back', async () => {
  const nodes = [0, 1, 2].map(() => ({ takesMs: 1, isCutOff: true }))
  const client = readerOf(...nodes)
  expect(await readMany({ read: () => client.readCurrent(2000) })).toEqual([REFUSAL])
  expect(await readMany({ read: client.readCurrent })).toEqual([REFUSAL])
  const beforeMs = performance.now()
  expect(await readMany({ read: client.readCurrent })).toEqual([REFUSAL])
  expect(performance.now() - beforeMs).toBeLessThan(100)
  const other = (client.moves + 1) % nodes.length
  Object.assign(nodes[other] ?? {}, { isCutOff: false })
  vi.advanceTimersByTime(3000)
  expect(await readMany({ read: client.readCurrent })).toEqual([other])
})
