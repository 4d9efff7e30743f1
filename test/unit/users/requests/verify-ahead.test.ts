import { setImmediate as nextTurn } from 'node:timers/promises'
import { expect, it, onTestFinished, vi } from 'vitest'
import { createKeyPair } from '../../../../src/base/crypto/index.ts'
import { AHEAD_LIMITS, VerifyAhead } from '../../../../src/users/requests/service/verify-ahead.ts'
import type { Submission } from '../../../../src/users/requests/types.ts'

/** Submissions are named by their origin. `passed` lists them, with a `!` if they are marked as verified. */
function startCrowd() {
  const clock = vi.spyOn(performance, 'now').mockReturnValue(0)
  onTestFinished(() => clock.mockRestore())
  const passed: string[] = []
  const replies: ((verdicts: boolean[]) => void)[] = []
  const submit = ({ origin, isVerified }: Submission) => {
    if (origin === 'throws') throw new Error('broken')
    passed.push(`${origin}${isVerified ? '!' : ''}`)
    return Promise.resolve({ status: 'refused', code: '', reason: '' } as const)
  }
  const ahead = new VerifyAhead({ submit }, { isUsable: true, verify: (_, done) => void replies.push(done) })
  const { signal } = new AbortController()
  const shared = { user: createKeyPair().publicKey, signature: Buffer.alloc(64), wantsReceipts: false, signal }
  const send = (origin: string, rest: Partial<Submission> = {}) =>
    ahead.submit({ ...shared, origin, content: Buffer.alloc(1), ...rest })

  for (let count = 0; count < AHEAD_LIMITS.streak; count++) void send('lone')
  expect(passed.splice(0)).toHaveLength(AHEAD_LIMITS.streak)
  return { passed, replies, send }
}

it('passes a crowd on in order, and marks only what the thread has found valid', async () => {
  const { passed, replies, send } = startCrowd()
  for (const name of 'abc') void send(name)
  await nextTurn()
  replies[0]?.([true, false])
  void send('d')
  await nextTurn()
  void send('large', { content: Buffer.alloc(AHEAD_LIMITS.contentBytes + 1) })
  replies[1]?.([true])
  expect(passed).toEqual(['a!', 'b', 'c', 'd', 'large'])
})

it("lets no batch that came over HTTP overtake its user's earlier one", () => {
  const { passed, send } = startCrowd()
  void send('socket')
  void send('unsigned', { user: createKeyPair().publicKey, isVerified: true, isOneTime: true })
  void send('http', { isVerified: true })
  expect(passed).toEqual(['unsigned!', 'socket', 'http!'])
})

it('passes on the rest of a group after an error', async () => {
  const { passed, replies, send } = startCrowd()
  const failed = send('throws')
  void send('next')
  await nextTurn()
  replies[0]?.([true, true])
  await expect(failed).rejects.toThrow('broken')
  expect(passed).toEqual(['next!'])
})
