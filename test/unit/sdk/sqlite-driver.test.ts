import { expect, it, vi } from 'vitest'
import { connect } from '../../../src/sdk/node/sqlite-driver.ts'

// Only some versions of Node.js warn, so this stands in for the module of one that does.
vi.mock(import('../../../src/sdk/node/builtins.ts'), async (original) => {
  function loadBuiltin(): unknown {
    process.emitWarning('SQLite is an experimental feature', 'ExperimentalWarning')
    return { DatabaseSync: class {} }
  }
  return { ...(await original()), loadBuiltin: loadBuiltin as typeof process.getBuiltinModule }
})

it("opening node:sqlite adds no warning to the contract's log, and later warnings still get there", () => {
  const emitWarning = vi.spyOn(process, 'emitWarning').mockReturnValue()
  connect('write')
  process.emitWarning('of the contract')
  expect(emitWarning.mock.calls).toEqual([['of the contract']])
  emitWarning.mockRestore()
})
