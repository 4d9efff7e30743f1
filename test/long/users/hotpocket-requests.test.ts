import { join } from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import { createKeyPair, Signer, toHex } from '../../../src/base/crypto/index.ts'
import type { Receipt } from '../../../src/base/model/index.ts'
import { type ClientOptions, HotPocketClient, verifyReceipt } from '../../../src/client/node.ts'
import type { RecoveryReport } from '../../../src/node/index.ts'
import { callCli, callJson } from '../../helpers/call-cli.ts'
import { Cluster } from '../../helpers/cluster.ts'
import { installScriptContract } from '../../helpers/hotpocket-script.ts'
import { joinBy } from '../../helpers/join.ts'
import type { NodeProcess } from '../../helpers/node-process.ts'
import { signRequests } from '../../helpers/request-batch.ts'

const CONFIG = { interface: 'hotpocket', hpport: 0, binary: '/usr/bin/node', binargs: 'index.cjs', roundtime: 3000 }
const COUNT = `fs.appendFileSync('runs', 'x'); return fs.statSync('runs').size`

it('signed requests run once under the interface hotpocket, and have receipts across a recovery', {
  timeout: 300_000
}, async () => {
  const cluster = await Cluster.create({ nodes: 1, contract: 'echo.sh', config: CONFIG })
  const first = cluster.node(0)
  installScriptContract(join(first.dir, 'state'))
  await cluster.startAll()
  const network = (await first.waitFor('its status', () => true)).fullNetworkId as string
  const signer = new Signer(createKeyPair())
  const sign = (...messages: string[]) =>
    signRequests(signer, { networkId: network.slice(0, 64), expiryMs: Date.now() + 280_000, messages })
  const post = async (node: NodeProcess, { user, content, batch }: ReturnType<typeof sign>, query = '') => {
    const headers = { 'HP-User': user, 'HP-Signature': toHex(batch.signature) }
    const url = `${node.userUrl.replace('ws', 'http')}/v1/request${query}`
    return (await fetch(url, { method: 'POST', headers, body: Buffer.from(content) })).json()
  }
  /** A node that has just started may not know the batch's fate yet, and says so. */
  const receiptsOf = (node: NodeProcess, batch: ReturnType<typeof sign>) =>
    cluster.waitUntil(
      'receipts',
      async () => ((await post(node, batch, '?receipt')) as { receipts?: Receipt[] }).receipts ?? null
    )
  const ask = async (node: NodeProcess, script: string, options: ClientOptions = {}) => {
    const client = await HotPocketClient.connect(node.userUrl, { network, ...options })
    onTestFinished(() => client.close())
    return await client.request(script, { receipt: true }).finally(() => client.close())
  }

  const early = sign(COUNT, '', COUNT)
  const receipts = await receiptsOf(first, early)
  expect(receipts.map((receipt) => verifyReceipt(receipt, { network }))).toMatchObject(
    [COUNT, '', COUNT].map((request) => ({ request, isRaw: true, answer: { payload: '12' } }))
  )
  const change = `const config = await ctx.getConfig(); config.environment = { A: 'b' }; await ctx.updateConfig(config)`
  expect((await ask(first, `${change}; ${COUNT}`)).answer).toBe('3')

  // Each of these requests would get a copy of the whole output.
  const greedy = sign(`return 'x'.repeat(4e6)`, ...Array.from({ length: 499 }, () => ''))
  expect(JSON.stringify(await post(first, greedy))).toContain('answers_dropped')

  const alone = ['recover', first.dir, '--unl', first.publicKey]
  // A recovery needs the last ledger's result, and a stop may cut that execution off.
  for (;;) {
    await first.waitFor('its last execution', (now) => now.lastExecution?.seq === now.seq)
    await first.stop()
    if (!(await callCli(alone)).stderr.includes('has not been executed')) break
    await first.start()
  }
  const { recovery, lastSeq } = await callJson<RecoveryReport>(alone)
  await callJson([...alone, '--accept', recovery])
  await first.start()
  await first.waitFor('ledgers', ({ sync }) => sync === 'synced')
  const recoveries = [`${lastSeq + 1}:${recovery}`]
  expect(await receiptsOf(first, early)).toEqual(receipts)
  expect(verifyReceipt(receipts[0], { network, recoveries }).recovery).toBeNull()

  const recovered = (await first.waitFor('its status', () => true)).fullNetworkId as string
  const joined = await joinBy(cluster, 'joined', ['--network', recovered, '--recovery', recovery])
  await joined.start()
  await joined.waitFor('ledgers', ({ sync }) => sync === 'synced')
  const { answer, receipt } = await ask(joined, COUNT, { recoveries })
  expect([answer, verifyReceipt(receipt, { network, recoveries }).recovery?.hash]).toEqual(['4', recovery])
  expect(() => verifyReceipt(receipt, { network })).toThrow(recovery)

  const [file, backup, restored] = ['ledgers.hpl', 'node.hpb', 'restored'].map((name) => join(cluster.dir, name))
  await callJson(['ledger', 'export', first.dir, file!])
  expect(await callJson(['ledger', 'verify', file!, '--recovery', recovery])).toMatchObject({ ok: true })
  await callJson(['backup', joined.dir, backup!])
  await callJson(['restore', backup!, restored!])
  expect(await callJson(['ledger', 'verify', restored!])).toMatchObject({ ok: true })
})
