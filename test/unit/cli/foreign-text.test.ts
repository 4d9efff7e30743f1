import { Command } from 'commander'
import { afterEach, beforeEach, expect, it, vi } from 'vitest'
import { addJoinCommand } from '../../../src/cli/commands/join.ts'
import { submitApproval } from '../../../src/cli/operator/approvals.ts'
import type { JoinOptions } from '../../../src/node/index.ts'
import { AdminError, adminPost } from '../../../src/operator/admin-api/index.ts'

const CLEAR_SCREEN = '\x1b[2J'

vi.mock('../../../src/operator/admin-api/index.ts', async (original) => ({
  ...(await original<object>()),
  adminPost: vi.fn()
}))
vi.mock('../../../src/cli/options.ts', async (original) => ({ ...(await original<object>()), requireContractDir() {} }))
vi.mock('../../../src/cli/operator/node-api.ts', () => ({
  loadNode: async () => ({
    async prepareJoin({ onStep }: JoinOptions) {
      onStep(CLEAR_SCREEN)
      return { publicKey: '', networkId: '', contractId: '', contractHash: '', warnings: [CLEAR_SCREEN] }
    }
  })
}))

let printed: string

beforeEach(() => {
  printed = ''
  for (const stream of [process.stdout, process.stderr]) {
    vi.spyOn(stream, 'write').mockImplementation((text) => {
      printed += text
      return true
    })
  }
})
afterEach(() => void vi.restoreAllMocks())

it('join escapes the command that a peer names', async () => {
  const program = new Command()
  addJoinCommand(program)
  await program.parseAsync(['join', 'node', '127.0.0.1:1', '--no-start'], { from: 'user' })
  expect(printed).toContain('warning: \\x1b[2J')
  expect(printed).not.toContain(CLEAR_SCREEN)
})

it('deploy on several nodes escapes the refusals, which quote a fetched command', async () => {
  vi.mocked(adminPost).mockRejectedValue(new AdminError('bad-request', CLEAR_SCREEN))
  await expect(submitApproval(['one', 'two'], { kind: 'program', hash: 'ab'.repeat(32) }, {})).rejects.toThrow()
  expect(printed).toContain('\\x1b[2J')
  expect(printed).not.toContain(CLEAR_SCREEN)
})
