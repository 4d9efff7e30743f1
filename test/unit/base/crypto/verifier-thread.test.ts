import { randomBytes } from 'node:crypto'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, it, onTestFinished, vi } from 'vitest'
import { createKeyPair, Signer, verifySignature } from '../../../../src/base/crypto/index.ts'
import { type SignedContent, VERIFIER_LIMITS, VerifierThread } from '../../../../src/base/crypto/verifier-thread.ts'

const signer = new Signer(createKeyPair())

function signed(bytes: number): SignedContent {
  // A view into a larger buffer, as a call's content is.
  const content = randomBytes(bytes + 7).subarray(7)
  return { user: signer.publicKey, content, signature: signer.sign(content) }
}

/** Starts the built thread, or one with the given source. */
function start(source?: string) {
  const dir = mkdtempSync(join(tmpdir(), 'verifier-'))
  const program = join(dir, 'thread.cjs')
  writeFileSync(program, `const { parentPort: port } = require('node:worker_threads'); ${source}`)
  const errors: unknown[] = []
  const thread = new VerifierThread((error) => errors.push(error), source === undefined ? undefined : program)
  onTestFinished(() => {
    thread.stop()
    rmSync(dir, { recursive: true })
  })
  const verify = (...items: SignedContent[]) => new Promise<boolean[]>((resolve) => thread.verify(items, resolve))
  return { thread, errors, verify }
}

it('gives the verdicts of the main thread', async () => {
  const { errors, verify } = start()
  const groups = [1, 100, 4096].map((bytes, place) => {
    const good = signed(bytes)
    const group = [
      { ...good, user: createKeyPair().publicKey },
      { ...good, content: good.content.subarray(1) },
      { ...good, signature: signed(bytes + 1).signature },
      { ...good, signature: Buffer.alloc(64) }
    ]
    group.splice(place, 0, good)
    return group
  })
  const expected = groups.map((group) => group.map((it) => verifySignature(it.user, it.content, it.signature)))
  expect(expected.flat().filter(Boolean)).toHaveLength(groups.length)
  expect(await Promise.all(groups.map((group) => verify(...group)))).toEqual(expected)
  expect(errors).toEqual([])
})

it('starts again after a pause, but not after its stop', async () => {
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] })
  onTestFinished(() => void vi.useRealTimers())
  const { thread, errors, verify } = start()
  const good = signed(10)
  const unanswered = verify(good)
  vi.advanceTimersByTime(VERIFIER_LIMITS.idleMs)
  expect(await unanswered).toEqual([])
  expect(await verify({ ...good, signature: Buffer.alloc(64) }, good)).toEqual([false, true])
  const interrupted = verify(good)
  thread.stop()
  expect([await interrupted, await verify(good), errors]).toEqual([[], [], []])
})

it('takes no more while its backlog is full', async () => {
  const { thread, verify } = start(`port.on('message', ({ id }) => port.postMessage({ id, verdicts: [] }))`)
  const answered = verify(...Array(VERIFIER_LIMITS.backlog).fill(signed(1)))
  expect(thread.isUsable).toBe(false)
  await answered
  expect(thread.isUsable).toBe(true)
})

it.each([
  ['throws', `throw new Error('broken')`],
  ['ends without an error', ''],
  [
    'loses a message',
    `port.once('message', () => port.on('message', ({ id }) => port.postMessage({ id, verdicts: [true] })))`
  ]
])('gives no verdicts, and reports it once, if the thread %s', async (_, source) => {
  const { thread, errors, verify } = start(source)
  expect(await Promise.all([verify(signed(1)), verify(signed(1))])).toEqual([[], []])
  expect(thread.isUsable).toBe(false)
  expect(await verify(signed(1))).toEqual([])
  expect(errors).toHaveLength(1)
})
