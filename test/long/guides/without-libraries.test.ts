/** Saves the files of docs/without-libraries.md, and types its commands. */
import { readFileSync } from 'node:fs'
import { expect, it } from 'vitest'
import { runJson } from '../../helpers/cli.ts'
import { expectSigned } from '../../helpers/multisig.ts'
import { showsIn } from '../../helpers/shown-output.ts'
import { PATIENCE_MS, waitUntil } from '../../helpers/wait.ts'
import { startReader } from '../../helpers/web-guide.ts'

const PAGE = readFileSync(new URL('../../../docs/without-libraries.md', import.meta.url), 'utf8')

it('a plain WebSocket gets the answers of a shell script, and a message that four nodes have signed', async () => {
  const reader = await startReader(PAGE)
  await reader.followTo(/buy milk/)
  await reader.pressCtrlC()
  await reader.followTo(/dev signers/)

  const [last, ...more] = reader.steps
  if (last === undefined || 'path' in last || more.length > 0) return expect.fail('one command should be left')
  // The contract waits a second for signatures, so starved nodes rightly leave one out.
  const printed = await waitUntil(
    'four signatures',
    async () => {
      const printed = (await reader.type(last.command))()
      return JSON.parse(printed).signatures?.length === 4 ? printed : null
    },
    { timeoutMs: 4 * PATIENCE_MS }
  )
  expect(showsIn(printed, last.shown), printed).toBe(true)
  const keyOf = async (node: number): Promise<string> =>
    (await runJson<{ publicKey: string }>(['id', reader.path(`signers/.devnet/node${node}`)])).publicKey
  expectSigned(JSON.parse(printed), await Promise.all([1, 2, 3, 4].map(keyOf)))
}, 600_000)
