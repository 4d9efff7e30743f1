// The client's download against the contract library's own encoding. test/long/client/verified-reads.test.ts has real nodes.
import { randomBytes } from 'node:crypto'
import { expect, it, onTestFinished, vi } from 'vitest'
import { HotPocketClientError } from '../../../src/client/errors.ts'
import { type DownloadOptions, download } from '../../../src/client/files/download.ts'
import { encodeLine } from '../../../src/client/frames.ts'
import { FileAnswer } from '../../../src/sdk/node/file-answer.ts'
import { contents } from '../../../src/sdk/node/file-content.ts'
import { encodeFileOfRead, openPartQuestion } from '../../../src/sdk/node/file-parts.ts'

const KIB = 1024
const BYTES = randomBytes(300 * KIB)

/** An upload, which comes in parts. */
function stored(bytes: Buffer): FileAnswer {
  const file = new FileAnswer(bytes)
  Object.assign(contents.get(file) ?? {}, { stored: '0'.repeat(32) })
  return file
}
const FILE = stored(BYTES)

/** `answer` gets the number of the read, and returns a file or the contract's whole output. */
function fetchFrom(answer: (count: number, id?: string) => unknown, options: DownloadOptions = {}) {
  let count = 0
  const read = async (input: Uint8Array) => {
    const [question, message] = openPartQuestion(Buffer.from(input).toString('latin1'))
    expect(message).toBe('scan\n')
    const given = await answer(count++, question?.id)
    return Buffer.from(given instanceof FileAnswer ? encodeFileOfRead(given, question) : String(given), 'latin1')
  }
  return download(read, encodeLine('scan'), options) as Promise<File>
}

it.for([0, 1, 256 * KIB, 256 * KIB + 1])('gives a file of %i bytes, with progress', async (size) => {
  const [bytes, onProgress] = [BYTES.subarray(0, size), vi.fn()]
  const about = { name: 'Café\n1.pdf', type: 'application/pdf' }
  const file = await fetchFrom(() => new FileAnswer(bytes, about), { onProgress })
  expect(file).toMatchObject(about)
  expect(bytes.equals(Buffer.from(await file.arrayBuffer()))).toBe(true)
  expect(onProgress).toHaveBeenLastCalledWith(size, size)
})

it.for(['text/html', 'image/svg+xml', '', 'image/png,text/html'])('does not pass on the type "%s"', async (type) => {
  expect((await fetchFrom(() => new FileAnswer('<script>', { type }))).type).toBe('application/octet-stream')
})

it('gives a name that stays in its folder, as a link does', async () => {
  expect((await fetchFrom(() => new FileAnswer('x', { name: '../..\\a.txt' }))).name).toBe('.._.._a.txt')
})

it('waits for its stream, and asks for less on a slow link', async () => {
  vi.useFakeTimers({ toFake: ['performance'] })
  onTestFinished(() => void vi.useRealTimers())
  const story: unknown[] = []
  const to = new WritableStream<Uint8Array>({
    write: ({ length }) => new Promise(setImmediate).then(() => void story.push(length / KIB)),
    close: () => void story.push('close')
  })
  const file = stored(Buffer.alloc(450 * KIB))
  const slowly = () => {
    story.push('read')
    vi.advanceTimersByTime(6000)
    return file
  }
  expect(await fetchFrom(slowly, { to })).toEqual({ ...file })
  expect(story.join(' ')).toBe('read read 256 read 128 read 64 read 2 close')
})

it('takes one read for a computed file', async () => {
  const file = await fetchFrom((count) => new FileAnswer(Buffer.alloc(4_000_000, `${count}`)))
  expect(Buffer.alloc(4_000_000, '0').equals(Buffer.from(await file.arrayBuffer()))).toBe(true)
})

it('takes the version of the first bytes, if the opening has brought none', async () => {
  const file = await fetchFrom((count) => stored(Buffer.from('a'.repeat(count + 1))))
  expect(await file.text()).toBe('aa')
})

it('goes on after a busy node', async () => {
  const file = await fetchFrom((count) => (count === 2 ? Promise.reject(new HotPocketClientError('busy', '')) : FILE))
  expect(BYTES.equals(Buffer.from(await file.arrayBuffer()))).toBe(true)
})

it.for<[string, string, Parameters<typeof fetchFrom>[0]]>([
  ['another version', 'has changed', (count) => (count < 2 ? FILE : new FileAnswer(Buffer.alloc(FILE.size)))],
  ['a refusal', 'not yours', () => '\x1e- error not yours\n'],
  ['a right that ends midway', 'not yours', (count, id) => (count < 2 ? FILE : `\x1e${id} error not yours\n`)],
  ['another kind of answer', 'not a file', () => '\x1e- json 7\n'],
  ['an echoed offer', 'not a file', () => encodeFileOfRead(FILE, null)],
  [
    'a short part',
    'not a file',
    (_, id) => (id ? `\x1e${id} bytes {"name":"","type":"","size":9,"hash":""}\\nabc\n` : FILE)
  ]
])('fails for %s, and aborts its stream', async ([, words, answer]) => {
  const sink = { close: vi.fn(), abort: vi.fn() }
  await expect(fetchFrom(answer, { to: new WritableStream(sink) })).rejects.toThrow(words)
  expect([sink.close.mock.calls.length, sink.abort.mock.calls.length]).toEqual([0, 1])
})
