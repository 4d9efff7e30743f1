import { EventEmitter } from 'node:events'
import { Readable } from 'node:stream'
import { describe, expect, it, vi } from 'vitest'
import { inputIdOf } from '../../../src/base/codec/input-id.ts'
import { readLines, sendLines, sendOneByOne } from '../../../src/cli/terminal/lines.ts'
import { type Answer, UserSession } from '../../../src/cli/user/session.ts'
import { type HotPocketClient, HotPocketClientError } from '../../../src/client/node.ts'

const KEY = 'ab'.repeat(32)
const CHALLENGE = 'cd'.repeat(32)

/** The events and `send` of a client; what it is sent goes to `onSend`. */
class FakeClient extends EventEmitter {
  readonly publicKey = KEY
  readonly challenge = CHALLENGE
  sent: string[] = []
  onSend: (line: string) => void = () => {}

  send(line: string): number {
    this.sent.push(line)
    this.onSend(line)
    return this.sent.length - 1
  }

  answer(text: string): void {
    this.emit('output', { bytes: Buffer.from(text), text })
  }

  /** The ledger with these inputs, numbers on the connection, is done with. */
  settle(from: number, before: number, status = 'ok'): void {
    const ids = this.sent.slice(from, before).map((line, index) => inputIdOf(KEY, CHALLENGE, from + index, bytes(line)))
    this.emit('notice', { notice: 'inputs_settled', seq: 4, status, ids })
  }
}

const bytes = (text: string): Buffer => Buffer.from(text)
const close = (client: FakeClient) => client.emit('close', { reason: '', code: 1006, willReconnect: false })

function open(): { client: FakeClient; session: UserSession; shown: Answer[] } {
  const client = new FakeClient()
  const shown: Answer[] = []
  const session = new UserSession(client as unknown as HotPocketClient, (answer) => shown.push(answer))
  return { client, session, shown }
}

const MINUTE_MS = 60_000

describe('a scripted user', () => {
  it('counts a line that has run as done, even if its answer looks like a refusal', async () => {
    const { client, session, shown } = open()
    client.onSend = (line) =>
      setImmediate(() => {
        client.answer(line)
        client.settle(0, 1)
      })
    await sendOneByOne(session, ['error: out of paper'], MINUTE_MS)
    expect(shown.map(({ text }) => text)).toEqual(['error: out of paper'])
  })

  it.for([
    ['a\rb\r', ['a', 'b']],
    ['a\r\rb', ['a', '', 'b']],
    ['10%\r20%\nb\r', ['10%\r20%', 'b']]
  ] as const)('takes a CR for the end of a line only where there is no LF: %j', async ([input, lines]) => {
    const read = await Array.fromAsync(readLines(Readable.from([bytes(input)])), ([text]) => text)
    expect(read).toEqual(lines)
  })

  it('stops at a line in UTF-16 without a mark', async () => {
    const input = Readable.from([bytes('Ada\r\n'), Buffer.from('Bob\r\n', 'utf16le')])
    await expect(Array.fromAsync(readLines(input))).rejects.toThrow(/line 2 of the input .*UTF-16/)
  })

  it('sends one input at a time and waits until each is settled', async () => {
    const { client, session, shown } = open()
    client.onSend = (line) =>
      setImmediate(() => {
        client.answer(line.toUpperCase())
        client.settle(client.sent.length - 1, client.sent.length)
      })
    await sendOneByOne(session, ['a', 'b'], MINUTE_MS)
    expect(client.sent).toEqual(['a\n', 'b\n'])
    expect(shown.map((answer) => answer.text)).toEqual(['A', 'B'])
  })

  it('stops at the first input of which nothing comes', async () => {
    const { client, session } = open()
    await expect(sendOneByOne(session, ['a', 'b', 'c'], 20)).rejects.toMatchObject({
      exitCode: 3,
      message: expect.stringMatching(/^1 of 1 input not settled: .* 0\.02 s; do not repeat the 1 in doubt$/)
    })
    expect(client.sent).toEqual(['a\n'])
  })

  it('does not take the lines of an output for answers to as many inputs', async () => {
    const { client, session, shown } = open()
    const sending = sendLines(session, Readable.from([bytes('a\nb\r\n\nc')]), MINUTE_MS)
    await expect.poll(() => client.sent).toEqual(['a\n', 'b\n', 'c\n'])
    client.answer('one\ntwo\nthree\nfour\n')
    client.settle(0, 1)
    let isDone = false
    void sending.then(() => {
      isDone = true
    })
    await new Promise((resolve) => setImmediate(resolve))
    expect(isDone).toBe(false)
    client.answer('no line end')
    client.settle(1, 3)
    await sending
    expect(shown.map((answer) => answer.text)).toEqual(['one\ntwo\nthree\nfour', 'no line end'])
  })

  it('ends when its inputs are executed and the contract says nothing to them', async () => {
    const { client, session, shown } = open()
    client.onSend = () => setImmediate(() => client.settle(0, 1))
    await sendLines(session, Readable.from([bytes('a')]), MINUTE_MS)
    expect(shown).toEqual([])
  })

  it('takes a character that is cut by the end of a chunk', async () => {
    const { client, session } = open()
    client.onSend = () => setImmediate(() => client.settle(0, 1))
    await sendLines(session, Readable.from([bytes('ä\n').subarray(0, 1), bytes('ä\n').subarray(1)]), MINUTE_MS)
    expect(client.sent).toEqual(['ä\n'])
  })

  it('holds lines back while too many are not settled', async () => {
    const { client, session } = open()
    const sending = sendLines(session, Readable.from([bytes('x\n'.repeat(300))]), MINUTE_MS)
    await expect.poll(() => client.sent.length).toBe(256)
    client.settle(0, 256)
    await expect.poll(() => client.sent.length).toBe(300)
    client.settle(256, 300)
    await sending
  })

  it('sends no more lines than the node takes in a minute', async () => {
    const { client, session } = open()
    client.emit('notice', { notice: 'input_rate', perMinute: 1200, left: 10 })
    client.onSend = () => {
      const { length } = client.sent
      setImmediate(() => client.settle(length - 1, length))
    }
    const startMs = performance.now()
    await sendLines(session, Readable.from([bytes('x\n'.repeat(30))]), MINUTE_MS)
    // 20 lines more than at once, at 20 a second.
    expect(performance.now() - startMs).toBeGreaterThan(950)
    expect(client.sent.length).toBe(30)
  })

  it.each([{ perMinute: 0, left: 0 }, { perMinute: null }, {}])(
    'does not wait for a node that takes %j',
    async (rate) => {
      const { client, session } = open()
      client.emit('notice', { notice: 'input_rate', ...rate })
      client.onSend = () => {
        const { length } = client.sent
        setImmediate(() => client.settle(length - 1, length))
      }
      await sendLines(session, Readable.from([bytes('x\ny\n')]), MINUTE_MS)
      expect(client.sent.length).toBe(2)
    }
  )

  it('leaves room for lines that come late, and then with those after them', async () => {
    vi.useFakeTimers({ toFake: ['performance'] })
    try {
      const { client, session } = open()
      client.emit('notice', { notice: 'input_rate', perMinute: 100, left: 100 })
      const sending = sendLines(session, Readable.from([bytes('x\n'.repeat(100))]), MINUTE_MS)
      await expect(
        Promise.all([
          sending,
          expect
            .poll(() => client.sent.length)
            .toBe(90)
            .then(() => close(client))
        ])
      ).rejects.toThrow('closed')
      expect(client.sent.length).toBe(90)
    } finally {
      vi.useRealTimers()
    }
  })

  it.each([
    ['input_refused', { input: 0, reason: 'too big' }, 'input refused: too big'],
    ['input_dropped', { id: inputIdOf(KEY, CHALLENGE, 0, bytes('a\n')), reason: 'no' }, 'input dropped: no']
  ])('fails after %s, and tells why', async (notice, fields, text) => {
    const { client, session, shown } = open()
    client.onSend = () => setImmediate(() => client.emit('notice', { notice, ...fields }))
    await expect(sendOneByOne(session, ['a'], MINUTE_MS)).rejects.toThrow('1 of 1 input had no effect')
    expect(shown.map((answer) => answer.text)).toEqual([text])
  })

  it.each(['too_much_unsent', 'input_refused', 'no_effect', 'wrong_clock', 'unsupported', 'not_connected'] as const)(
    'knows that a signed line had no effect after %s',
    async (code) => {
      const requestRaw = () => Promise.reject(new HotPocketClientError(code, 'why'))
      const client = Object.assign(new FakeClient(), { requestRaw }) as unknown as HotPocketClient
      const session = new UserSession(client, () => {}, '\n', 'always')
      await expect(sendOneByOne(session, ['a'], 1000)).rejects.toThrow('1 of 1 input had no effect')
    }
  )

  it('fails after a void ledger, once everything is settled', async () => {
    const { client, session, shown } = open()
    const sending = sendLines(session, Readable.from([bytes('a\nb\nc\n')]), MINUTE_MS)
    sending.catch(() => {})
    await expect.poll(() => client.sent.length).toBe(3)
    client.emit('notice', { notice: 'ledger_void', seq: 4, reason: 'the nodes did not agree on a result of ledger 4' })
    client.settle(0, 2, 'void')
    client.answer('C')
    client.settle(2, 3)
    await expect(sending).rejects.toThrow('2 of 3 inputs had no effect')
    expect(shown.map((answer) => answer.text)).toEqual([
      'ledger 4 had no effect: the nodes did not agree on its result, so the execution was discarded (void)',
      'C'
    ])
  })

  it('does not call the end of a standstill a standstill', () => {
    const { client, shown } = open()
    client.emit('notice', { notice: 'standstill', status: 'over', seq: 5, reason: 'ledgers close again, after 9 s' })
    expect(shown.map((answer) => answer.text)).toEqual(['ledgers close again, after 9 s'])
  })

  it('ends with the connection, and says what is open', async () => {
    const { client, session } = open()
    client.onSend = () => {
      setImmediate(() => client.emit('close', { code: 1006, reason: '', willReconnect: false }))
    }
    await expect(sendOneByOne(session, ['a'], MINUTE_MS)).rejects.toThrow(
      'the node closed the connection (1006): 1 of 1 input not settled'
    )
    expect(() => session.sendLine('b')).toThrow(/closed/)
  })

  it('goes on once it is connected again, however many attempts failed before', async () => {
    const { client, session } = open()
    // Unlike the client's own events, these need somebody who listens.
    client.on('error', () => {})
    client.emit('close', { code: 1001, reason: 'the node stops', willReconnect: true })
    client.emit('error', new Error('cannot connect'))
    client.emit('open', {})
    client.onSend = () => setImmediate(() => client.settle(0, 1))
    await sendOneByOne(session, ['a'], MINUTE_MS)
    expect(session.failure).toBeNull()
  })

  it('shows bytes that are no text as hex', () => {
    const { client, shown } = open()
    client.emit('output', { bytes: Uint8Array.of(0xff, 0), text: null })
    client.emit('output', { bytes: bytes('ok\n'), text: null })
    expect(shown.map((answer) => answer.text)).toEqual(['0xff00', 'ok'])
  })
})
