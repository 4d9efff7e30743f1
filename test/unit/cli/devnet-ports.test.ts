import { expect, it, onTestFinished, vi } from 'vitest'
import { findFreePorts } from '../../../src/cli/devnet/ports.ts'

it('a second network avoids the ports of one whose nodes do not listen yet', async () => {
  const random = vi.spyOn(Math, 'random').mockReturnValue(0.5)
  onTestFinished(() => random.mockRestore())
  const first = await findFreePorts(4)
  expect((await findFreePorts(4)).basePort).not.toBe(first.basePort)
})
