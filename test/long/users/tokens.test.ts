/** An integration at a real node. The rules are tested in test/unit/users/integrations. */
import { spawnSync } from 'node:child_process'
import { randomBytes, randomUUID } from 'node:crypto'
import { cpSync, renameSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { PACKAGE_DIR } from '../../../src/base/util/package.ts'
import { verifyReceipt } from '../../../src/client/index.ts'
import type { IssuedIntegration } from '../../../src/operator/admin-api/integrations.ts'
import { callCli, callJson } from '../../helpers/call-cli.ts'
import { Cluster } from '../../helpers/cluster.ts'
import { waitUntil } from '../../helpers/wait.ts'

it('a token serves a signed-only network across a kill and a restore, and stays out of all files', async () => {
  const config = { reads: 'on', unsignedinputs: 'off', loglevel: 'debug' }
  const cluster = await Cluster.start({ nodes: 1, observers: 1, contract: 'counter', config })
  const [validator, node] = [cluster.node(0), cluster.node(1)]
  const project = join(cluster.dir, 'project')
  await callCli(['init', project, '--template', 'node'])
  cpSync(join(PACKAGE_DIR, 'test/fixtures/files/contract.mjs'), join(project, 'bin/contract.mjs'))
  expect(await callCli(['deploy', validator.dir, project, '--wait', '200'])).toMatchObject({ code: 0 })
  const { seq } = (await validator.status())!
  await node.waitFor('the new program', (status) => status.seq >= seq)

  const { token, publicKey } = await callJson<IssuedIntegration>(['integration', 'add', node.dir, 'erp'])
  const call = (path: string, init: RequestInit = {}, at = node) =>
    fetch(`${at.userUrl.replace('ws', 'http')}/v1/${path}`, {
      ...init,
      headers: { ...init.headers, Authorization: `Bearer ${token}` }
    })
  const jsonOf = async (response: Promise<Response>) => JSON.parse(await (await response).text())
  const keyed = (method: string, body: string | Buffer<ArrayBuffer>, key: string) => ({
    method,
    body,
    headers: { 'Idempotency-Key': key }
  })

  // So many keys of one second are all but certain to meet at some expiry.
  const second = Math.floor(Date.now() / 1000)
  for (let wave = 0; wave < 5; wave++) {
    const words = Array.from({ length: 60 }, () => randomBytes(8).toString('hex'))
    const echo = async (word: string) =>
      Buffer.from(await (await call('request', keyed('POST', `echo ${word}`, `${second}-${word}`))).arrayBuffer())
    expect((await Promise.all(words.map(echo))).map((bytes) => bytes.toString('hex'))).toEqual(words)
  }

  const file = randomBytes(3_000_000)
  const [upload, request] = [keyed('PUT', file, randomUUID()), keyed('POST', 'count', randomUUID())]
  // A node that has just started may refuse for a moment.
  const served = (path: string, init: RequestInit) =>
    waitUntil(path, () => call(path, init).then((response) => (response.status === 503 ? null : response)))
  const repeat = async () => [await jsonOf(served('request', request)), await jsonOf(served('upload/a.pdf', upload))]
  const first = await repeat()
  expect(first).toMatchObject([0, { name: 'a.pdf', size: file.length }])
  const receipt = await jsonOf(call('request?receipt', request))
  verifyReceipt(receipt, { network: (await jsonOf(call('info'))).fullNetworkId })
  expect(receipt.user).toBe(publicKey)
  expect(file.equals(Buffer.from(await (await call(`read?message=get+${first[1].id}`)).arrayBuffer()))).toBe(true)
  expect((await call('read?message=count', {}, validator)).status).toBe(401)

  await node.kill()
  await node.start()
  await cluster.waitUntilReady()
  expect(await repeat()).toEqual(first)

  const [whole, keyless] = [join(cluster.dir, 'whole.hpb'), join(cluster.dir, 'keyless.hpb')]
  await callCli(['backup', node.dir, whole])
  await callCli(['backup', node.dir, keyless, '--no-keys'])
  await callCli(['restore', keyless, join(cluster.dir, 'keyless')])
  expect(await callJson(['integration', 'ls', join(cluster.dir, 'keyless')])).toEqual([])
  await node.stop()
  renameSync(node.dir, `${node.dir}.old`)
  expect(await callCli(['restore', whole, node.dir])).toMatchObject({ code: 0 })
  await node.start()
  await cluster.waitUntilReady()
  expect((await call('request', request)).status).toBe(401)
  await callJson(['integration', 'edit', node.dir, 'erp', '--confirm'])
  expect(await repeat()).toEqual(first)
  expect(await jsonOf(served('read?message=count', {}))).toBe(1)

  const events = await call('events')
  await callCli(['integration', 'renew', node.dir, 'erp'])
  await events.text()
  expect((await call('request', request)).status).toBe(401)
  expect(spawnSync('grep', ['-rlaF', token.slice(4), cluster.dir], { encoding: 'utf8' })).toMatchObject({
    status: 1,
    stdout: ''
  })
})
