import { join } from 'node:path'
import { pino } from 'pino'
import { expect, it } from 'vitest'
import { createAdminServer } from '../../../src/operator/admin-api/index.ts'
import { callCli } from '../../helpers/call-cli.ts'
import { onCleanup } from '../../helpers/cleanup.ts'
import { makeTempDir } from '../../helpers/cluster.ts'
import { createFakeSource } from '../operator/admin-api/fake-source.ts'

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
