import { randomBytes } from 'node:crypto'
import { copyFile } from 'node:fs/promises'
import { join } from 'node:path'
import { describe, expect, it, onTestFinished } from 'vitest'
import { encodeRequestBatch } from '../../src/base/codec/request-batch.ts'
import { createKeyPair, Signer, toHex } from '../../src/base/crypto/index.ts'
import type { Receipt } from '../../src/base/model/index.ts'
import { HotPocketClient, verifyReceipt } from '../../src/client/node.ts'
import { callCli } from '../helpers/call-cli.ts'
import { Cluster } from '../helpers/cluster.ts'

const config = {
  binary: 'node',
  binargs: ['bin/contract.mjs'],
  binsettings: ['budget=2000', 'resident=true'],
  reads: 'on',
  // Requests that come together then share a ledger.
  minroundtime: 200
}
const cluster = await Cluster.create({ contract: 'switch.sh', config })
for (const { dir } of cluster.nodes) {
  await copyFile(new URL('../fixtures/budget/contract.mjs', import.meta.url), join(dir, 'bin/contract.mjs'))
  await copyFile(new URL('../../dist/sdk/contract.js', import.meta.url), join(dir, 'bin/hp-contract.mjs'))
}
await cluster.startAll()

async function connect(index: number): Promise<HotPocketClient> {
  const client = await HotPocketClient.connect(cluster.node(index).userUrl)
  onTestFinished(() => client.close())
  return client
}

/** Each request that takes effect answers with the next number. */
const counted: number[] = []

describe('a bad request costs only itself', { timeout: 300_000 }, () => {
  it.each([
    ['loop', /longer than its budget/],
    ['crash', /crashed the program/],
    ['memory', /broke a limit|crashed the program|longer than its budget|failed on this request/],
    ['random', /did not agree/],
    ['timer', /a timer/]
  ])('%s', async (text, words) => {
    const [bad, ...others] = await Promise.all([0, 0, 1, 2, 3].map(connect))
    await others[0]?.request<number>('add').then((count) => counted.push(count))
    const refusal = bad?.request(text).catch(({ message }) => message)
    counted.push(...(await Promise.all([...others, ...others].map((client) => client.request<number>('add')))))
    expect(await refusal).toMatch(words)
  })

  it('within its batch too, whose resend gets the same answers with receipts', async () => {
    const user = new Signer(createKeyPair())
    const network = (await cluster.node(0).waitFor('its status', () => true)).fullNetworkId as string
    const head = {
      networkId: network.slice(0, 64),
      expiryMs: Date.now() + 280_000,
      nonce: randomBytes(16),
      isRaw: false
    }
    const content = encodeRequestBatch({ ...head, messages: ['add', 'crash', 'add'].map((text) => Buffer.from(text)) })
    const send = async (index: number) => {
      const headers = { 'HP-User': user.publicKey, 'HP-Signature': toHex(user.sign(content)) }
      const url = `${cluster.node(index).userUrl.replace('ws', 'http')}/v1/request?receipt`
      const response = await fetch(url, { method: 'POST', headers, body: Buffer.from(content) })
      return (await response.json()) as { seq: number; answers: { text: string }[]; receipts: Receipt[] }
    }
    // The last node misses the retries, and finds their outcome in its store after its start.
    await cluster.node(3).stop()
    const { seq, answers, receipts } = await send(0)
    expect(answers[1]).toEqual({ kind: 'error', text: 'the request crashed the program, and had no effect' })
    counted.push(Number(answers[0]?.text), Number(answers[2]?.text))
    for (const [index, receipt] of receipts.entries())
      expect(verifyReceipt(receipt, { network, expect: { user: user.publicKey, content, index } })).toMatchObject({
        seq
      })
    expect(receipts).toHaveLength(3)
    await cluster.node(3).start()
    await cluster.waitUntilReady()
    for (const index of [1, 3]) expect(await send(index)).toMatchObject({ seq, answers })
  })

  it('also with an idempotency key, whose repeat gets the same answer', async () => {
    const url = `${cluster.node(1).userUrl.replace('ws', 'http')}/v1/request`
    const headers = { 'Idempotency-Key': `${Math.floor(Date.now() / 1000)}-${randomBytes(16).toString('hex')}` }
    const send = async (body: string) => (await fetch(url, { method: 'POST', headers, body })).text()
    expect(await send('crash')).toContain('crashed the program')
    expect(await send('crash')).toContain('crashed the program')
  })

  it('a read that loops ends with its budget', async () => {
    await expect((await connect(0)).read('loop')).rejects.toThrow(/longer than the budget of 2000 ms/)
  })

  it('and every other request has taken effect exactly once, as the audit and a replay confirm', async () => {
    expect(counted.toSorted((a, b) => a - b)).toEqual(counted.map((_, index) => index + 1))
    expect(await (await connect(1)).request('add')).toBe(counted.length + 1)
    await cluster.waitUntilSettled()
    await cluster.stopAll()
    const { dir } = cluster.node(0)
    expect(cluster.node(0).hasLogged(/longer than the budget of 2000 ms, in message 1 of the user/)).toBe(true)
    expect(await callCli(['ledger', 'verify', dir])).toMatchObject({ code: 0 })
    expect(await callCli(['replay', dir])).toMatchObject({ code: 0, stdout: expect.stringContaining('again') })
  })
})
