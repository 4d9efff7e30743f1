import { expect, it, onTestFinished, vi } from 'vitest'
import { warnIfUnsignedRefused } from '../../../src/cli/operator/signed-only.ts'

const INVITING = ['onetimeusers=true']

it.each([
  ['warns if a deploy drops one-time users', true, [], INVITING, 1],
  ['is silent if it keeps them', true, INVITING, INVITING, 0],
  ['is silent if callers have always signed', true, [], [], 0],
  ['is silent if the network takes unsigned inputs', false, ['adapter=http'], INVITING, 0]
])('%s', (_, signedOnly, settings, before, warnings) => {
  const write = vi.spyOn(process.stderr, 'write').mockReturnValue(true)
  onTestFinished(() => write.mockRestore())
  warnIfUnsignedRefused(signedOnly, settings, before)
  expect(write).toHaveBeenCalledTimes(warnings)
})
