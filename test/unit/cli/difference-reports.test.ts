import { expect, it } from 'vitest'
import { DifferenceReports } from '../../../src/cli/devnet/difference-reports.ts'
import type { NodeProcess } from '../../../src/cli/devnet/node-process.ts'

it('names what the machine lacks once results differ, and offers one validator', () => {
  const shown: string[] = []
  const listeners: ((line: string) => void)[] = []
  const log = (line: string) => listeners[0]?.(line)
  const node = { dir: 'node1', onLogLine: (listener: (line: string) => void) => listeners.push(listener) }
  new DifferenceReports([node as unknown as NodeProcess], (text) => shown.push(text))
  log(JSON.stringify({ level: 40, lacksWorld: true, msg: 'there is no agreed clock: install bubblewrap' }))
  expect(shown).toEqual([])
  for (const seq of [4, 5]) log(JSON.stringify({ level: 40, event: 'ledger-void', msg: `about ledger ${seq}` }))
  expect(shown).toEqual([expect.stringContaining('install bubblewrap'), expect.stringContaining('`-n 1`')])
})
