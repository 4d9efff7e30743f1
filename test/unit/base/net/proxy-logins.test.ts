import { afterEach, beforeEach, expect, it, vi } from 'vitest'
import { LoginRefused, ProxyLogins } from '../../../../src/base/net/proxy-logins.ts'

beforeEach(() => void vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout', 'performance'] }))
afterEach(() => void vi.useRealTimers())

/** Dials each letter twice a minute; capitals are configured. Returns the refused logins, and the last round's successes. */
async function dial(logins: ProxyLogins, targets: string, allowed: string, minutes: number) {
  const result = { refused: 0, reached: '' }
  const login = async (target: string) => {
    if (allowed.includes(target)) return target
    result.refused++
    throw new LoginRefused('407')
  }
  for (let round = 0; round < 2 * minutes; round++) {
    result.reached = ''
    for (const target of targets)
      result.reached += await logins.attempt(target, () => login(target), target < 'a').catch(() => '')
    vi.advanceTimersByTime(30_000)
  }
  return result
}

it('reconnects to an allowed host at once, and raises no alarm, while forbidden hosts get 407', async () => {
  const logins = new ProxyLogins()
  await dial(logins, 'z', 'z', 0.5)
  await dial(logins, 'abc', 'z', 10)
  expect(logins.refusal).toBeNull()
  expect((await dial(logins, 'z', 'z', 0.5)).reached).toBe('z')
})

it('gives an untried host its turn after forbidden ones', async () => {
  expect((await dial(new ProxyLogins(), 'abcz', 'z', 6)).reached).toBe('z')
})

it('sends a password rarely once it has been changed', async () => {
  const logins = new ProxyLogins()
  await dial(logins, 'abcdefgh', 'abcdefgh', 0.5)
  expect((await dial(logins, 'abcdefgh', '', 10)).refused).toBe(4)
  expect(logins.refusal).toBe('407')
})

it('reaches a configured host at once after a start, and then all allowed ones, whatever peers have announced', async () => {
  expect((await dial(new ProxyLogins(), 'abcdZefghy', 'Zy', 0.5)).reached).toBe('Zy')
})

it('sends a wrong password rarely to configured hosts too', async () => {
  expect((await dial(new ProxyLogins(), 'ABCDEFGHabcd', '', 10)).refused).toBe(4)
})
