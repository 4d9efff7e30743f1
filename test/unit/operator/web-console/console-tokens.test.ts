import { expect, it, onTestFinished, vi } from 'vitest'
import { LINK_MS, Tokens } from '../../../../src/operator/web-console/sessions.ts'

it('a token of the console can be spent once, and only in time', () => {
  vi.useFakeTimers()
  onTestFinished(() => void vi.useRealTimers())
  const tokens = new Tokens(LINK_MS)
  const [early, late] = [tokens.issue(), tokens.issue()]
  vi.advanceTimersByTime(LINK_MS - 1)
  expect([tokens.revoke(early), tokens.revoke(early), tokens.has(''), tokens.isEmpty]).toEqual([
    true,
    false,
    false,
    false
  ])
  vi.advanceTimersByTime(1)
  expect([tokens.revoke(late), tokens.isEmpty]).toEqual([false, true])
})
