import { expect, it } from 'vitest'
import { createProgram } from '../../../src/cli/start/program.ts'

const WHOLE = await createProgram()
const NAMES = WHOLE.commands.map((command) => command.name()).filter((name) => name !== 'completion')

it.each(NAMES)('loads %s without the others, as the whole program has it', async (name) => {
  const [quick, whole] = [await createProgram(name), WHOLE].map(({ commands }) => ({
    count: commands.length,
    help: commands.find((command) => command.name() === name)?.helpInformation()
  }))
  expect(quick?.help).toContain(`hp-p2p ${name}`)
  expect(quick?.help).toBe(whole?.help)
  expect(quick?.count).toBeLessThan(4)
})
