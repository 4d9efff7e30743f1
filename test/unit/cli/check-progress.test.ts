import { expect, it, onTestFinished, vi } from 'vitest'
import { CheckProgress } from '../../../src/cli/terminal/check-progress.ts'

function show(stream: { isTTY: boolean; columns: number }) {
  vi.useFakeTimers({ toFake: ['setInterval', 'clearInterval', 'performance'] })
  vi.stubEnv('TERM', 'xterm')
  onTestFinished(() => void vi.useRealTimers().unstubAllEnvs())
  const written: string[] = []
  const shown = new CheckProgress({ ...stream, write: (text) => written.push(text) })
  shown.progress.enter(2, 4)
  shown.progress.begin('reading /\x1b[2J with a long name', 6)
  shown.progress.advance()
  shown.progress.starts = 3
  return { shown, written }
}

it('gives a pipe a line for each activity, and another while it lasts', () => {
  const { shown, written } = show({ isTTY: false, columns: 0 })
  vi.advanceTimersByTime(16_000)
  shown.end()
  vi.advanceTimersByTime(60_000)
  expect(written).toEqual([
    '[step 2 of 4, 0 s] reading /\\x1b[2J with a long name\n',
    '[step 2 of 4, 15 s, 3 starts] reading /\\x1b[2J with a long name: 1 of 6\n'
  ])
})

it('rewrites one line of a terminal within its width, and erases it before other text', () => {
  const { shown, written } = show({ isTTY: true, columns: 45 })
  vi.advanceTimersByTime(300)
  shown.note('trying')
  shown.end()
  expect(written.slice(1)).toEqual([
    '\r\x1b[K[step 2 of 4, 0 s, 3 starts] reading: 1 of 6',
    '\r\x1b[Ktrying\n',
    '\r\x1b[K'
  ])
})
