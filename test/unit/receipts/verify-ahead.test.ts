import { setImmediate as nextTurn } from 'node:timers/promises'
import { expect, it, onTestFinished, vi } from 'vitest'
import { createKeyPair } from '../../../src/crypto/index.js'
import { AHEAD_LIMITS, VerifyAhead } from '../../../src/services/signed-requests/verify-ahead.js'
import type { Submission } from '../../../src/users/requests/types.js'

it('passes a crowd on in order, and marks only what the thread has found valid', async () => {
  const clock = vi.spyOn(performance, 'now').mockReturnValue(0)
  onTestFinished(() => clock.mockRestore())
  const passed: string[] = []
  const replies: ((verdicts: boolean[]) => void)[] = []
  const submit = async ({ origin, isVerified }: Submission) => {
    passed.push(`${origin}${isVerified ? '!' : ''}`)
    return { status: 'refused', code: '', reason: '' } as const
  }
  const ahead = new VerifyAhead({ submit }, { isUsable: true, verify: (_, done) => void replies.push(done) })
  const { signal } = new AbortController()
  const shared = { user: createKeyPair().publicKey, signature: Buffer.alloc(64), wantsReceipts: false, signal }
  const send = (origin: string, bytes = 1) => void ahead.submit({ ...shared, origin, content: Buffer.alloc(bytes) })

  for (let count = 0; count < AHEAD_LIMITS.streak; count++) send('lone')
  expect(passed.splice(0)).toHaveLength(AHEAD_LIMITS.streak)
  for (const name of 'abc') send(name)
  await nextTurn()
  replies[0]?.([true, false])
  send('d')
  await nextTurn()
  send('large', AHEAD_LIMITS.contentBytes + 1)
  replies[1]?.([true])
  expect(passed).toEqual(['a!', 'b', 'c', 'd', 'large'])
})
