import { expect, it, onTestFinished, vi } from 'vitest'
import { type OnProgress, withProgress } from '../../../src/cli/operator/long-task.ts'

type Options = Parameters<typeof withProgress>[0]

/** What is printed of work that reports once a minute. */
async function show(isTTY: boolean, options: Options, ...reports: Parameters<OnProgress>[]): Promise<string> {
  const before = process.stderr.isTTY
  let nowMs = 0
  vi.spyOn(performance, 'now').mockImplementation(() => nowMs)
  const write = vi.spyOn(process.stderr, 'write').mockReturnValue(true)
  process.stderr.isTTY = isTTY
  onTestFinished(() => {
    process.stderr.isTTY = before
    vi.restoreAllMocks()
  })
  await withProgress(options, async (onProgress) => {
    for (const report of reports) {
      onProgress(...report)
      nowMs += 60_000
    }
  })
  return write.mock.calls.map(([text]) => text).join('')
}

it('estimates the time from the pace, whatever the first ledger is', async () => {
  const shown = await show(true, {}, [30_000_000, 30_011_000], [30_001_000, 30_011_000])
  expect(shown).toContain('\rledger 30001000 of 30011000, about 10 minutes left')
})

it('estimates the time for a file from its bytes, and logs no line for short work', async () => {
  expect(await show(false, { isLogged: true }, [1, null, 0], [70, null, 0.25])).toBe(
    'ledger 70, about 3 minutes left\n'
  )
})

it('gives no estimate without an end', async () => {
  expect(await show(false, { isLogged: true }, [1], [70])).toBe('ledger 70\n')
})

it.each<[boolean, Options]>([
  [false, {}],
  [true, { json: true, isLogged: true }]
])('is silent for scripts (terminal: %s, %o)', async (isTTY, options) => {
  expect(await show(isTTY, options, [1, 9], [2, 9])).toBe('')
})
