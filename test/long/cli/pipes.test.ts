/** The commands in shell pipelines, with `-` for their files, and with the first digits of keys and hashes. */
import { execFile } from 'node:child_process'
import { readdir } from 'node:fs/promises'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { beforeAll, expect, it } from 'vitest'
import type { DeploymentsView, LedgerSummary, NodeStatus } from '../../../src/operator/admin-api/index.ts'
import { callCli, callJson } from '../../helpers/call-cli.ts'
import { makeTempDir } from '../../helpers/cluster.ts'
import { MAIN } from '../../helpers/node-process.ts'
import { startDevnet } from '../../helpers/release.ts'

const cwd = await makeTempDir()
const node = join(cwd, 'net/node1')
const env: NodeJS.ProcessEnv = { ...process.env, NODE: process.execPath, MAIN }

async function shell(script: string): Promise<string> {
  const args = ['-euo', 'pipefail', '-c', `hp() { "$NODE" "$MAIN" "$@"; }; ${script}`]
  return (await promisify(execFile)('bash', args, { cwd, env })).stdout
}

beforeAll(async () => {
  await callJson(['init', join(cwd, 'app')])
  const network = await startDevnet(['--dir', join(cwd, 'net'), '--contract', join(cwd, 'app'), '-n', '1'], () => {})
  env.URL = network.userUrls[0]
  env.ID = (await callJson<NodeStatus>(['status', node])).fullNetworkId
  return () => network.stop()
})

it('pipes a key, a receipt and a ticket', async () => {
  expect(await shell('hp client $URL --key user.key --network $ID --request "add 1"')).toBe('1\n')
  const receipt = 'hp client $URL --key - --network $ID --request "add 2" --receipt - < user.key'
  expect(await shell(`${receipt} | hp verify - --network $ID`)).toContain('add 2')
  const ticket = 'hp client $URL --request "add 3" --ticket - | sed -n 1p'
  expect(await shell(`${ticket} | hp client $URL --outcome -`)).toBe('6\n')
  await expect(shell('hp client $URL --key - --lines < user.key')).rejects.toThrow('cannot both come from')
})

it('pipes a backup and an export, and leaves no file behind', async () => {
  expect(await shell('hp backup net/node1 - | hp restore - restored')).toContain('state root')
  expect(await shell('hp ledger export net/node1 - | hp ledger verify -')).toContain('ledgers are sound')
  expect([...(await readdir(cwd)), ...(await readdir(join(node, 'hist')))].join()).not.toMatch(/(^|,)-|stdout/)
})

it('names a ledger, a program and a validator by their first digits', async () => {
  const [{ hash, seq }] = await callJson<[LedgerSummary]>(['ledger', 'ls', node, '--count', '1'])
  expect(await callJson(['ledger', 'show', `${hash.slice(0, 20)}…`, node])).toMatchObject({ seq })

  await shell('echo // >> app/bin/contract.mjs; hp deploy net/node1 app --wait')
  const program = (await callJson<DeploymentsView>(['deploy', node, '--list'])).deployments.at(-1)?.hash ?? ''
  const dryRun = await callJson(['deploy', node, program.slice(0, 6), '--dry-run', '--no-try'])
  expect(dryRun).toMatchObject({ hash: program })

  const { publicKey } = await callJson<NodeStatus>(['status', node])
  const remove = (key: string) => callCli(['unl', 'remove', node, key])
  expect(await remove(publicKey.slice(0, 6))).toEqual(await remove(publicKey))
})
