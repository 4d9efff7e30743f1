import { expect, it, onTestFinished, vi } from 'vitest'
import { adviseOn } from '../../../src/cli/user/tickets.ts'

it('gives a long ticket itself if no file can hold it', async () => {
  vi.stubEnv('TMPDIR', '/dev/null/none')
  onTestFinished(() => void vi.unstubAllEnvs())
  const ticket = `hpticket${'a'.repeat(3000)}`
  expect(await adviseOn(ticket)).toContain(`--outcome ${ticket}`)
})
