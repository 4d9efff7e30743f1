import { afterEach, expect, it, vi } from 'vitest'
import { openPrompt } from '../../../src/cli/terminal/lines.ts'

afterEach(() => {
  vi.restoreAllMocks()
})

it('a prompt that the user has left does not come back', async () => {
  let written = ''
  vi.spyOn(process.stdout, 'write').mockImplementation((text) => {
    written += String(text)
    return true
  })
  const prompt = openPrompt(() => {})
  prompt.show('before')
  expect(written).toMatch(/before\n.*> /s)
  prompt.close()
  await prompt.ended
  written = ''
  prompt.show('(disconnected)')
  expect(written).toMatch(/\(disconnected\)\n$/)
})

it('a prompt ends in order when its terminal was closed, which cannot be set back then', async () => {
  vi.spyOn(process.stdout, 'write').mockReturnValue(true)
  const prompt = openPrompt(() => {})
  process.stdin.emit('error', Object.assign(new Error('setRawMode EIO'), { code: 'EIO' }))
  prompt.close()
  await prompt.ended
})
