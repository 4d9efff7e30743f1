import { once } from 'node:events'
import { mkdtemp, rm } from 'node:fs/promises'
import { createServer } from 'node:http'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { pino } from 'pino'
import { expect, it, onTestFinished } from 'vitest'
import { createContractDir } from '../../../../src/config/index.js'
import { createAdminServer } from '../../../../src/operator/admin-api/index.js'
import { callCli } from '../../../helpers/call-cli.js'
import { createFakeSource, STATUS } from './fake-source.js'

it('a command that meets a node older than 0.9 says to restart it', async () => {
  const base = await mkdtemp(join(tmpdir(), 'hp-old-'))
  onTestFinished(() => rm(base, { recursive: true, force: true }))
  const dir = join(base, 'n')
  await createContractDir(dir, { binary: '/bin/sh' })
  const current = await createAdminServer({ dir, source: createFakeSource(), log: pino({ level: 'silent' }) })
  await current.stop()
  let status: object = { ...STATUS, conditions: undefined }
  const older = createServer(({ url }, response) => {
    const isKnown = url === '/v1/status'
    response.writeHead(isKnown ? 200 : 404, { 'content-type': 'application/json' })
    const error = { code: 'not-found', message: 'there is no such path' }
    response.end(JSON.stringify(isKnown ? status : { error }))
  }).listen(current.path)
  onTestFinished(() => void older.close())
  await once(older, 'listening')

  const refusal = { code: 1, stderr: expect.stringContaining('before 0.9: restart it') }
  for (const words of ['status', 'health', 'invite', 'console', 'query --keys', 'integration ls', 'ledger verify'])
    expect(await callCli([...words.split(' '), dir]), words).toMatchObject(refusal)
  status = STATUS
  expect(await callCli(['status', dir])).toMatchObject({ code: 0 })
  expect(await callCli(['health', dir])).toMatchObject({ code: 1, stderr: expect.stringContaining('no such path') })
})
