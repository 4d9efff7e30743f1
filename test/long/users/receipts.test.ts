import { randomBytes } from 'node:crypto'
import { copyFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { encodeRequestBatch } from '../../../src/base/codec/request-batch.ts'
import { createKeyPair, Signer, toHex } from '../../../src/base/crypto/index.ts'
import type { Receipt } from '../../../src/base/model/index.ts'
import { verifyReceipt } from '../../../src/client/node.ts'
import { callCli, callJson } from '../../helpers/call-cli.ts'
import { runCli } from '../../helpers/cli.ts'
import { Cluster } from '../../helpers/cluster.ts'
import type { NodeProcess } from '../../helpers/node-process.ts'

const user = new Signer(createKeyPair())

interface Reply {
  seq: number
  answers: unknown[]
  receipts: Receipt[]
}

it('gives each resend the same answers, with receipts that hold across a change of the UNL', {
  timeout: 300_000
}, async () => {
  const cluster = await Cluster.create({ nodes: 2, observers: 1, contract: 'switch.sh', config: { roundtime: 200 } })
  for (const { dir } of cluster.nodes) {
    copyFileSync(new URL('../../../templates/node/bin/contract.mjs', import.meta.url), join(dir, 'bin/contract.mjs'))
    copyFileSync(new URL('../../../dist/sdk/contract.js', import.meta.url), join(dir, 'bin/hp-contract.mjs'))
    writeFileSync(join(dir, 'bin/command'), 'exec node bin/contract.mjs\n')
  }
  await cluster.startAll()
  const [first, second, observer] = cluster.nodes as [NodeProcess, NodeProcess, NodeProcess]
  const firstId = (await first.waitFor('its status', () => true)).fullNetworkId as string
  const network = firstId.slice(0, 64)
  const batchOf = (...texts: string[]) => {
    const messages = texts.map((text) => Buffer.from(text))
    return encodeRequestBatch({
      networkId: network,
      expiryMs: Date.now() + 280_000,
      nonce: randomBytes(16),
      isRaw: false,
      messages
    })
  }
  /** A node that has just started may not know the batch's fate yet, and says so. */
  const send = (node: NodeProcess, content: Uint8Array) =>
    cluster.waitUntil('an answer', async () => {
      const headers = { 'HP-User': user.publicKey, 'HP-Signature': toHex(user.sign(content)) }
      const response = await fetch(`${node.userUrl.replace('ws', 'http')}/v1/request?receipt`, {
        method: 'POST',
        headers,
        body: Buffer.from(content)
      })
      const reply = (await response.json()) as Reply
      return reply.receipts === undefined ? null : reply
    })
  const prove = (content: Uint8Array, { receipts }: Reply) =>
    receipts.map((receipt, index) =>
      verifyReceipt(receipt, { network: firstId, expect: { user: user.publicKey, content, index } })
    )

  const early = batchOf('add 5', 'two\nlines')
  const reply = await send(observer, early)
  const proven = prove(early, reply)
  expect(proven).toMatchObject([
    { request: 'add 5', seq: reply.seq, answer: { kind: 'json', payload: '5' } },
    { request: 'two\nlines', answer: { kind: 'error' } }
  ])

  await observer.stop()
  const missed = batchOf('add 2')
  const missedReply = await send(first, missed)
  await observer.start()
  await cluster.waitUntilReady()
  expect(await send(observer, early)).toMatchObject({ seq: reply.seq, answers: reply.answers })
  expect(prove(missed, await send(observer, missed))).toMatchObject([
    { seq: missedReply.seq, answer: { payload: '7' } }
  ])

  // The validators may not have heard yet that the restarted observer is in sync.
  const added = await runCli(['unl', 'add', first.dir, second.dir, observer.publicKey, '--wait'])
  expect(added.code, added.stderr).toBe(0)
  await observer.waitFor('its place in the UNL', ({ role }) => role === 'validator')
  const fullId = /^network id +(\S+)$/m.exec((await runCli(['status', observer.dir])).stdout)?.[1] as string
  const prefixes = cluster.nodes.map(({ publicKey }) => publicKey.slice(0, 24)).sort()
  expect(fullId).toMatch(new RegExp(`^${network}-[1-9]\\d*-3-${prefixes.join('-')}$`))
  const asked = await runCli(['client', second.userUrl, '--network', fullId, '--request', 'get'])
  expect([asked.code, asked.stdout]).toEqual([0, '7\n'])
  const late = batchOf('get')
  const lateReply = await send(observer, late)
  expect(prove(late, lateReply)).toMatchObject([{ answer: { payload: '7' }, validators: { length: 3 } }])
  expect(prove(early, await send(second, early))).toEqual(proven)

  await cluster.stopAll()
  const file = join(cluster.dir, 'receipts.json')
  writeFileSync(file, JSON.stringify([...reply.receipts, ...lateReply.receipts]))
  const verified = await runCli(['verify', file, '--network', firstId])
  expect([verified.code, verified.stdout.match(/^Proven/gm)?.length]).toEqual([3, 3])
  expect(verified.stdout).toMatch(/rests on +2 keys/)
  expect((await runCli(['verify', file, '--network', network])).stderr).toContain('name no validators')
  // A stopped node finds the same id in its milestones. It refuses what only the first two validators have signed.
  expect(JSON.parse((await runCli(['id', first.dir, '--json'])).stdout).fullNetworkId).toBe(fullId)
  expect((await runCli(['verify', file, '--network', fullId])).stderr).toMatch(/receipt 1 of 3 .* before their time/)
  expect(verifyReceipt(lateReply.receipts[0], { network: fullId }).restsOn).toHaveLength(3)
  expect((await runCli(['ledger', 'verify', first.dir])).code).toBe(0)

  // Whichever command people copy the id from, they get the full one.
  const path = (name: string) => join(cluster.dir, name)
  const { last } = await callJson<{ last: number }>(['ledger', 'export', first.dir, path('all.hpl')])
  await callJson(['ledger', 'export', first.dir, path('last.hpl'), '--from', String(last)])
  await callJson(['backup', first.dir, path('first.hpb')])
  writeFileSync(file, JSON.stringify(lateReply.receipts))
  for (const words of [
    ['verify', file, '--network', fullId],
    ['ledger', 'show', 'latest', first.dir],
    ['ledger', 'verify', path('all.hpl')],
    ['ledger', 'verify', path('last.hpl')],
    ['requests', path('all.hpl')],
    ['restore', path('first.hpb'), path('restored')],
    ['ledger', 'import', path('restored'), path('all.hpl')],
    ['recover', first.dir, '--unl', first.publicKey]
  ]) {
    const { stdout, stderr } = await callCli(words)
    expect(`${stdout}${stderr}`.match(new RegExp(`${network}\\S*`, 'g')), words.join(' ')).toEqual([fullId])
  }
  const replayed = await runCli(['replay', first.dir, '--from', `${reply.seq}`, '--to', `${reply.seq}`, '--json'])
  expect(JSON.parse(replayed.stdout)).toMatchObject({ ok: true, counts: { same: 1 } })
})
