import { mkdirSync, mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { pino } from 'pino'
import { expect, it, onTestFinished } from 'vitest'
import { LateSaves } from '../../../src/contract/run/late-saves.js'
import type { Execution } from '../../../src/contract/types.js'

const warningOf = (path: string) => `[adapter] Warning: the server wrote ${path} when it was stopped. Such a write…\n`
const ledgerOf = (hash: string, fallback?: string) => ({ program: { hash }, config: { fallback } }) as Execution

/** Returns a function that stands for a start of the node. */
function makeNode(): () => LateSaves {
  const dir = mkdtempSync(join(tmpdir(), 'hp-late-'))
  onTestFinished(() => rmSync(dir, { recursive: true }))
  mkdirSync(join(dir, 'hist'))
  return () => new LateSaves(dir, pino({ level: 'silent' }))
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
