import { generateKeyPairSync, X509Certificate } from 'node:crypto'
import { writeFile } from 'node:fs/promises'
import { get } from 'node:http'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { adminPost } from '../../src/operator/admin-api/index.ts'
import { createSelfSigned } from '../../src/users/hotpocket/self-signed.ts'
import { callCli } from '../helpers/call-cli.ts'
import { Cluster } from '../helpers/cluster.ts'
import { editConfig } from '../helpers/node-dir.ts'
import { findFreePort, HOST } from '../helpers/ports.ts'
import { warningsOf } from '../helpers/warnings.ts'

const cluster = await Cluster.create({ contract: 'echo', nodes: 2 })
const [node, other] = [cluster.node(0), cluster.node(1)]

const { cert, key } = createSelfSigned()
const expired = new X509Certificate(cert).raw
expired.write('20200401000000Z', expired.indexOf('99991231235959Z'))
await writeFile(join(node.dir, 'cfg/cert.pem'), new X509Certificate(expired).toString())
await writeFile(join(node.dir, 'cfg/key.pem'), key)
const adminport = await findFreePort()
await editConfig(node.dir, { adminport, pubcert: 'cfg/cert.pem', pubkeyfile: 'cfg/key.pem' })
await editConfig(other.dir, { history: 5000 })

const probe = (path: string, method = 'GET') => fetch(`http://${HOST}:${adminport}${path}`, { method })
const health = (...options: string[]) => callCli(['health', node.dir, ...options])

it('a stopped node is not healthy, and doctor names its expired certificate', async () => {
  expect((await health()).code).not.toBe(0)
  expect(await callCli(['doctor', node.dir])).toMatchObject({
    code: 1,
    stdout: expect.stringContaining('expired on Apr')
  })
})

it('a node without a quorum is alive, but not ready', async () => {
  await node.start()
  await node.waitFor('no quorum', ({ sync }) => sync === 'waiting-for-quorum')
  expect((await probe('/healthz')).status).toBe(200)
  const unready = await probe('/readyz')
  expect([unready.status, await unready.text()]).toEqual([503, expect.stringContaining('waiting-for-quorum')])
  expect((await probe('/readyz?rollout')).status).toBe(503)
  for (const [path, status] of Object.entries({ '/healthz': 200, '/readyz': 503, '/metrics': 405 }))
    expect((await probe(path, 'OPTIONS')).status).toBe(status)
  expect(await health()).toMatchObject({ code: 0, stdout: 'alive\n' })
  expect(await health('--ready')).toMatchObject({ code: 1, stderr: expect.stringContaining('not ready: waiting-for') })
})

it('it becomes ready with the quorum', async () => {
  await other.start()
  await cluster.waitUntil('/readyz', async () => (await probe('/readyz')).status === 200)
  await cluster.waitUntil('the command', async () => (await health('--ready')).stdout === 'ready\n')
})

it('a node that is about to stop still answers, but keeps no HTTP connection open', async () => {
  const ask = () =>
    new Promise((resolve, reject) =>
      get(new URL('/v1/info', other.userUrl.replace('ws', 'http')), (response) =>
        resolve([response.resume().statusCode, response.headers.connection])
      ).on('error', reject)
    )
  expect(await ask()).toEqual([200, 'keep-alive'])
  await adminPost(other.dir, '/v1/leave', {})
  expect([await ask(), await ask()]).toEqual(Array(2).fill([200, 'close']))
})

it('the log, status and doctor name the expired certificate', async () => {
  expect(node.hasLogged(/certificate for users expired on Apr/)).toBe(true)
  for (const command of ['status', 'doctor'])
    expect((await callCli([command, node.dir])).stdout).toContain('expired on Apr')
})

it('both nodes warn that only one of them keeps the full history', async () => {
  await node.waitFor('the warning', (status) =>
    warningsOf(status).join().includes('only this node keeps the full history')
  )
  await other.waitFor('the warning', (status) =>
    warningsOf(status)
      .join()
      .includes(`only ${node.publicKey.slice(0, 6)}`)
  )
})

it('doctor names a half-renewed certificate, which would fail the next start', async () => {
  const rsa = generateKeyPairSync('rsa', { modulusLength: 2048 }).privateKey.export({ type: 'pkcs8', format: 'pem' })
  for (const renewed of [createSelfSigned().key, rsa]) {
    await writeFile(join(node.dir, 'cfg/key.pem'), renewed)
    expect((await callCli(['doctor', node.dir])).stdout).toMatch(/problem +next start .*pubkeyfile/)
  }
})

it('a start from the cache of compiled code looks for the package of WebRTC, and says what it found', async () => {
  await other.stop()
  await editConfig(other.dir, { webrtc: true })
  await other.start()
  await other.exited
  expect(other.tail()).toContain('ERR_MODULE_NOT_FOUND')
})
