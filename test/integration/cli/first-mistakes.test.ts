import { join } from 'node:path'
import { expect, it } from 'vitest'
import { loadConfig } from '../../../src/config/index.ts'
import { adviseOnAddress } from '../../../src/network/addresses/address-advice.ts'
import { callCli } from '../../helpers/call-cli.ts'
import { makeTempDir } from '../../helpers/cluster.ts'

it('a project is told from a node, and from its own files', async () => {
  const dir = await makeTempDir()
  const [project, node] = [join(dir, 'hello'), join(dir, 'node')]
  await callCli(['init', project, '--template', 'node'])
  await expect(loadConfig(project)).rejects.toThrow('is a project, not a node')
  expect((await callCli(['status', project])).stderr).toContain('is a project, not a node')
  const { stderr } = await callCli(['new', node, '--binary', join(project, 'bin/contract.mjs')])
  expect(stderr).toContain(`name the project's folder, ${project}`)
})

it.each([
  ['/dns4/a.example/tcp/443/ws', 'Unexpected server response: 400', 'try /dns4/a.example/tcp/443/wss'],
  ['/dns4/a.example/tcp/8080/ws', 'Unexpected server response: 404', "not as a node's port for peers"],
  ['/dns4/a.example/tcp/22860/ws', 'Cannot push data onto a stream that is closed', 'try again'],
  ['/dns4/a.example/tcp/22860/ws', 'getaddrinfo ENOTFOUND a.example', 'does not resolve'],
  ['/ip4/10.0.0.5/tcp/22860/ws', 'connect ETIMEDOUT', 'private address']
])('a failed dial of %s gets its own advice', (address, failure, advice) => {
  expect(adviseOnAddress(address, failure)).toContain(advice)
})
