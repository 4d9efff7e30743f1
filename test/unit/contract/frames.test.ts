import { expect, it } from 'vitest'
import { encodeExecution } from '../../../src/contract/resident/frames.ts'
import type { Execution } from '../../../src/contract/types.ts'
import { makeExecution, NODE } from './helpers.ts'

it('gives the length of the frame "ledger" in bytes, also if it names a file that is not ASCII', () => {
  const changed: Execution['changed'] = { since: '', blocks: [['bücher.sqlite', [0]]] }
  const frame = encodeExecution({ ...makeExecution([[]], 1, [NODE]), changed }, NODE, true)
  const bodyAt = frame.indexOf('\n') + 1
  expect(frame.toString('latin1', 0, bodyAt)).toBe(`ledger - ${frame.length - bodyAt}\n`)
})
