import { expect, it, vi } from 'vitest'
import { createDefaultLog } from '../../../src/node/default-log.ts'

it('the log of an embedded node escapes the controls that JSON lets pass, and keeps the text', () => {
  const text = 'a\x9b2J\x7f\u2028 %s'
  const write = vi.spyOn(process.stdout, 'write').mockReturnValue(true)
  createDefaultLog('info').info({ reason: text }, 'a peer is gone')
  const lines = write.mock.calls.map(([line]) => String(line))
  write.mockRestore()
  expect(lines).toEqual([expect.stringMatching(/^[\x20-\x7e]+\n$/)])
  expect(JSON.parse(lines[0] as string)).toMatchObject({ reason: text })
})
