import { mkdirSync, mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { pino } from 'pino'
import { expect, it, onTestFinished } from 'vitest'
import { LateWriteWarning } from '../../../src/contract/run/late-write-warning.ts'
import type { Execution } from '../../../src/contract/types.ts'

const warningOf = (path: string) => `[adapter] Warning: the server wrote ${path} when it was stopped. Such a write…\n`
const ledgerOf = (hash: string, fallback?: string) => ({ program: { hash }, config: { fallback } }) as Execution

/** Returns a function that stands for a start of the node. */
function makeNode(kind?: 'lost-write'): () => LateWriteWarning {
  const dir = mkdtempSync(join(tmpdir(), 'hp-late-'))
  onTestFinished(() => rmSync(dir, { recursive: true }))
  mkdirSync(join(dir, 'hist'))
  return () => new LateWriteWarning(dir, pino({ level: 'silent' }), kind)
}

it('keeps the first late save through a restart and an undone deploy, until a deploy has passed its trial', () => {
  const start = makeNode()
  start().take(warningOf('my notes'), 7, 'old')
  const saves = start()
  saves.take(warningOf('other'), 8, 'old')
  saves.follow(ledgerOf('new', 'old'))
  expect(saves.found).toBeNull()
  saves.follow(ledgerOf('old'))
  expect(saves.found).toContain('in ledger 7, the server wrote my notes when it was stopped')
  saves.follow(ledgerOf('new'))
  expect([saves.found, start().found]).toEqual([null, null])
})

it("takes a changed folder for no save, and keeps a name's control characters from the terminal", () => {
  const saves = makeNode()()
  saves.take(warningOf('./'), 1)
  expect(saves.found).toBeNull()
  saves.take(warningOf('a\x1b[2J'), 2)
  expect(saves.found).toContain('wrote a [2J when')
})

it('keeps the lost write of a read through a restart, also in the words of release 0.8', () => {
  const start = makeNode('lost-write')
  start().take(
    '[adapter] Warning: The server has written to table:users between reads, which is thrown away. If a GET…\n',
    4
  )
  expect(start().found).toContain('at ledger 4, the server wrote to table:users')
})
