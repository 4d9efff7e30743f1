import { once } from 'node:events'
import { mkdtemp, rm } from 'node:fs/promises'
import { createServer } from 'node:http'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { pino } from 'pino'
import { expect, it, onTestFinished } from 'vitest'
import { createContractDir } from '../../../../src/engine/config/index.js'
import { createAdminServer } from '../../../../src/operator/admin-api/index.js'
import { callCli } from '../../../helpers/call-cli.js'
import { createFakeSource, STATUS } from './fake-source.js'

it('`health` judges a node of release 0.2, which has no probes, by its status', async () => {
  const base = await mkdtemp(join(tmpdir(), 'hp-old-'))
  onTestFinished(() => rm(base, { recursive: true, force: true }))
  const dir = join(base, 'n')
  await createContractDir(dir, { binary: '/bin/sh' })
  const current = await createAdminServer({ dir, source: createFakeSource(), log: pino({ level: 'silent' }) })
  await current.stop()
  let sync = 'waiting-for-quorum'
  const older = createServer(({ url }, response) => {
    const isKnown = url === '/v1/status'
    response.writeHead(isKnown ? 200 : 404, { 'content-type': 'application/json' })
    const error = { code: 'not-found', message: 'there is no such path' }
    response.end(JSON.stringify(isKnown ? { ...STATUS, sync } : { error }))
  }).listen(current.path)
  onTestFinished(() => void older.close())
  await once(older, 'listening')

  expect(await callCli(['health', dir])).toMatchObject({ code: 0, stdout: 'alive\n' })
  expect(await callCli(['health', dir, '--ready'])).toMatchObject({ code: 1, stderr: expect.stringContaining(sync) })
  sync = 'synced'
  expect(await callCli(['health', dir, '--ready'])).toMatchObject({ code: 0, stdout: 'ready\n' })
})
