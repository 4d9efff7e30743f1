import { expect, it } from 'vitest'
import { createProgram } from '../../../src/cli/start/program.js'
import { loadProgram, QUICK_COMMANDS } from '../../../src/cli/start/run-program.js'

it.each([...QUICK_COMMANDS.keys()])('loads %s without the others, as the whole program has it', async (name) => {
  const [quick, whole] = [await loadProgram(name), createProgram()].map(({ commands }) => ({
    count: commands.length,
    help: commands.find((command) => command.name() === name)?.helpInformation()
  }))
  expect(quick?.help).toContain(`hp-p2p ${name}`)
  expect(quick?.help).toBe(whole?.help)
  expect(quick?.count).toBeLessThan(4)
})
