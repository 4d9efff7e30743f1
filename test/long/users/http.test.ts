import { mkdir, readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { encodeRequestBatch } from '../../../src/base/codec/request-batch.ts'
import { createKeyPair, Signer, toHex } from '../../../src/base/crypto/index.ts'
import { verifyReceipt } from '../../../src/client/index.ts'
import { callCli } from '../../helpers/call-cli.ts'
import { Cluster } from '../../helpers/cluster.ts'
import { joinBy } from '../../helpers/join.ts'
import type { NodeProcess } from '../../helpers/node-process.ts'
import { waitUntil } from '../../helpers/wait.ts'

const call = (node: NodeProcess, path: string, init?: RequestInit) =>
  fetch(node.userUrl.replace('ws', 'http') + path, init)
const post = (node: NodeProcess, body: string, headers = {}, query = '') =>
  call(node, `/v1/request${query}`, { method: 'POST', body, headers })
const textOf = async (response: Promise<Response>) => (await response).text()
const jsonOf = async (response: Promise<Response>) => JSON.parse(await textOf(response))

it('HTTP serves a plain contract, then a deployed project with its page, also at a node that joins', async () => {
  const cluster = await Cluster.start({ nodes: 1, contract: 'counter', config: { reads: 'on' } })
  const first = cluster.node(0)
  const plain = await post(first, 'add 5')
  const again = { 'Idempotency-Key': plain.headers.get('idempotency-key') as string }
  expect([await plain.text(), await textOf(call(first, '/v1/read?message=get'))]).toEqual(['5\n', '5\n'])
  expect((await call(first, '/')).status).toBe(426)

  const project = join(cluster.dir, 'project')
  expect(await callCli(['init', project])).toMatchObject({ code: 0 })
  await mkdir(join(project, 'public'))
  const deploy = async (page: string) => {
    await writeFile(join(project, 'public/index.html'), page)
    expect(await callCli(['deploy', first.dir, project, '--wait', '200'])).toMatchObject({ code: 0 })
  }
  await deploy('one')
  expect(await textOf(call(first, '/'))).toBe('one')
  // The repetition gets the old program's answer, although the new one would get a frame.
  expect(await textOf(post(first, 'add 5', again))).toBe('5\n')

  const second = await joinBy(cluster, 'joined')
  await second.start()
  await cluster.waitUntilReady()
  await deploy('two')
  await waitUntil('the new page', async () => (await textOf(call(second, '/'))) === 'two')
  expect(await textOf(call(second, '/tenders/1', { headers: { Accept: 'text/html' } }))).toBe('two')
  const etag = (await call(second, '/')).headers.get('etag') as string
  expect((await call(first, '/', { headers: { 'If-None-Match': etag } })).status).toBe(304)

  const before: number = await jsonOf(post(second, 'get'))
  const key = { 'Idempotency-Key': `${Math.floor(Date.now() / 1000)}-0123456789abcdef` }
  const totals = await Promise.all([first, second, first].map((node) => jsonOf(post(node, 'add 2', key))))
  expect(totals).toEqual([before + 2, before + 2, before + 2])
  expect((await post(second, 'nonsense')).status).toBe(422)
  expect(await jsonOf(post(second, 'add 3', key))).toMatchObject({ error: 'key_reused' })
  expect(await jsonOf(post(first, 'add 2', key, '?raw'))).toMatchObject({ error: 'key_reused' })
  const contested = { 'Idempotency-Key': `${key['Idempotency-Key']}-contested` }
  const rivals = await Promise.all([post(first, 'get', contested), post(second, 'get ', contested)])
  const reasons = await Promise.all(rivals.map((response) => response.text()))
  expect(reasons.filter((text) => text.includes('key_reused'))).toHaveLength(1)

  const uuid = { 'Idempotency-Key': crypto.randomUUID() }
  const ledgerOf = async (node: NodeProcess) => (await post(node, 'get', uuid)).headers.get('hp-ledger')
  const ledgers = [...(await Promise.all([first, second].map(ledgerOf))), await ledgerOf(second)]
  expect(ledgers).toEqual(Array(3).fill(String(Number(ledgers[0]))))

  const { network, fullNetworkId, timeMs } = await jsonOf(call(second, '/v1/info'))
  const receipt = await jsonOf(post(second, 'add 2', key, '?receipt'))
  expect(receipt).toMatchObject({ request: { text: 'add 2' }, answer: { text: String(before + 2) } })
  verifyReceipt(receipt, { network: fullNetworkId })

  const signer = new Signer(createKeyPair())
  const batch = { networkId: network, expiryMs: timeMs + 240_000, nonce: new Uint8Array(16), isRaw: false }
  const body = Buffer.from(encodeRequestBatch({ ...batch, messages: [Buffer.from('add 1'), Buffer.from('nonsense')] }))
  const headers = { 'HP-User': signer.publicKey, 'HP-Signature': toHex(signer.sign(body)) }
  const signed = await jsonOf(call(second, '/v1/request?receipt', { method: 'POST', body, headers }))
  expect(signed.answers).toMatchObject([{ kind: 'json', text: String(before + 3) }, { kind: 'error' }])
  expect(verifyReceipt(signed.receipts[1], { network: fullNetworkId }).user).toBe(signer.publicKey)
  expect((await cluster.statuses())[1]?.http?.answeredByStatus).toMatchObject({ 422: rivals[1]?.ok ? 2 : 3 })

  const restartWith = async (keys: object) => {
    const file = join(second.dir, 'cfg/hp.cfg')
    await second.stop()
    await writeFile(file, JSON.stringify({ ...JSON.parse(await readFile(file, 'utf8')), ...keys }))
    await second.start()
    await second.waitFor('its port', ({ userUrls }) => userUrls.length > 0)
  }
  await restartWith({ puborigins: ['https://app.example'] })
  const from = async (Origin: string) => (await call(second, '/v1/info', { headers: { Origin } })).status
  expect([await from('https://app.example'), await from('http://localhost')]).toEqual([200, 403])
  await restartWith({ pubhttp: false })
  expect(await from('https://app.example')).toBe(426)
}, 600_000)
