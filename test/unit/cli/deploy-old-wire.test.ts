import { join } from 'node:path'
import { pino } from 'pino'
import { expect, it } from 'vitest'
import { createAdminServer } from '../../../src/operator/admin-api/index.js'
import { callCli } from '../../helpers/call-cli.js'
import { onCleanup } from '../../helpers/cleanup.js'
import { makeTempDir } from '../../helpers/cluster.js'
import { createFakeSource } from '../operator/admin-api/fake-source.js'

it('deploys nothing below wire version 10, although a node of 0.12 would take it', async () => {
  const dir = join(await makeTempDir(), 'node')
  await callCli(['new', dir])
  const deployments = async () => ({ deployments: [], refusal: null, wireVersion: 8, grants: {}, lacksWorld: false })
  const source = createFakeSource({ deployments })
  const server = await createAdminServer({ dir, source, log: pino({ level: 'silent' }) })
  onCleanup(() => server.stop())
  const refused = { code: 1, stderr: expect.stringContaining('wire version 10') }
  expect(await callCli(['deploy', dir, 'original'])).toMatchObject(refused)
})
