import { setImmediate as turn } from 'node:timers/promises'
import { expect, it, onTestFinished, vi } from 'vitest'
import { waitUntil } from '../../helpers/wait.ts'
import { RawUser, startServer } from './helpers.ts'

/** A server whose user has sent one input that was early, and three more that wait unread. */
async function startBatching() {
  const { server, url, taken } = await startServer({ isEarly: () => true })
  onTestFinished(async () => {
    vi.useRealTimers()
    await server.stop()
  })
  const user = await RawUser.join(url)
  await waitUntil('the user is known', () => server.status().users === 1)
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] })
  const texts = (): string[] => taken.map(({ content }) => content.toString())
  const untilTaken = async (count: number): Promise<void> => {
    while (taken.length < count) await turn()
  }
  user.send('1')
  await untilTaken(1)
  for (const text of ['2', '3', '4']) await new Promise((resolve) => user.ws.send(text, resolve))
  for (let count = 0; count < 50; count++) await turn()
  expect(texts()).toEqual(['1'])
  return { server, user, texts, untilTaken }
}

it('reads the inputs that follow an early one when the ledger has closed', async () => {
  const { server, texts } = await startBatching()
  // A paused socket reads once more, so the inputs may come in two pieces.
  for (; texts().length < 4; await turn()) server.readOn(() => true)
  expect(texts()).toEqual(['1', '2', '3', '4'])
})

it('reads them after a tenth of a second if no ledger closes, and pauses no more', async () => {
  const { user, texts, untilTaken } = await startBatching()
  vi.advanceTimersByTime(100)
  await untilTaken(4)
  user.send('5')
  await untilTaken(5)
  expect(texts()).toEqual(['1', '2', '3', '4', '5'])
})

it('closes a paused connection in order', async () => {
  const { server, user } = await startBatching()
  await server.stop()
  expect((await user.closed).code).toBe(1001)
})
