import { expect, it } from 'vitest'
import { OutputQueue } from '../../../src/cli/terminal/output-queue.ts'

it('output that nobody reads keeps its newest 4 MiB in order, and says how much it lost', async () => {
  let resume = (): void => {}
  const resumed = new Promise<void>((resolve) => (resume = resolve))
  let taken = ''
  const queue = new OutputQueue(async (bytes) => {
    await resumed
    taken += bytes
  })
  let done = 0
  for (let line = 0; line < 20_000; line++) queue.push(Buffer.from(`${`${line}`.padEnd(1023)}\n`), () => done++)
  resume()
  await new Promise<void>((resolve) => queue.push(Buffer.alloc(0), resolve))
  const [first, notice, ...kept] = taken.trim().split('\n')
  expect([Number(first), done]).toEqual([0, 20_000])
  expect(kept.map(Number)).toEqual(Array.from({ length: 4097 }, (_, at) => 20_000 - 4097 + at))
  expect(notice).toContain(` ${20_000 - 1 - kept.length} lines were dropped`)
})

it('a burst of results arrives whole and in order, while log lines between them are dropped', async () => {
  let taken = ''
  const queue = new OutputQueue(async (bytes) => {
    taken += bytes
  })
  for (let line = 0; line < 8; line++) {
    queue.push(Buffer.from(`${`answer ${line}`.padEnd(2 ** 20)}\n`), undefined, true)
    queue.push(Buffer.from('log\n'))
  }
  await new Promise<void>((resolve) => queue.push(Buffer.alloc(0), resolve))
  expect(taken.match(/(?<=answer )\d/g)?.join('')).toBe('01234567')
  expect(taken).toContain('lines were dropped')
})
