import { randomBytes } from 'node:crypto'
import { expect, it } from 'vitest'
import { encodeRequestBatch } from '../../../src/base/codec/index.ts'
import { createKeyPair, Signer } from '../../../src/base/crypto/index.ts'
import { callCli, callJson } from '../../helpers/call-cli.ts'
import { runCli } from '../../helpers/cli.ts'
import { Cluster } from '../../helpers/cluster.ts'
import { joinBy } from '../../helpers/join.ts'
import type { NodeProcess } from '../../helpers/node-process.ts'
import { waitUntil } from '../../helpers/wait.ts'

const signer = new Signer(createKeyPair())

interface Reply {
  seq?: number
  answers?: { text: string }[]
}

async function post(node: NodeProcess, body: Uint8Array): Promise<Reply> {
  const headers = { 'HP-User': signer.publicKey, 'HP-Signature': Buffer.from(signer.sign(body)).toString('hex') }
  const url = `${node.userUrl.replace('ws', 'http')}/v1/request`
  return (await (await fetch(url, { method: 'POST', headers, body: Buffer.from(body) })).json()) as Reply
}

it('a signed batch runs once, across a kill and for a node that joins after its ledger', async () => {
  const cluster = await Cluster.start({ nodes: 1, contract: 'counter' })
  const first = cluster.node(0)
  const { networkId } = await callJson<{ networkId: string }>(['id', first.dir])
  const sign = (text: string): Uint8Array => {
    const head = { networkId, expiryMs: Date.now() + 290_000, nonce: randomBytes(16), isRaw: true }
    return encodeRequestBatch({ ...head, messages: [Buffer.from(text)] })
  }
  const early = sign('add 5\n')
  const [answer, twin] = await Promise.all([post(first, early), post(first, early)])
  expect(answer).toMatchObject({ answers: [{ text: '5\n' }] })
  expect(twin).toEqual(answer)

  await cluster.closeLedgers(80, await cluster.connect(0), 'get\n')
  await first.kill()
  await first.start()
  await cluster.waitUntilReady()
  expect(await post(first, early)).toEqual(answer)

  const joined = await joinBy(cluster, 'joined', ['--history', '64'])
  await joined.start()
  await cluster.waitUntilReady()
  expect((await callCli(['ledger', 'show', joined.dir, String(answer.seq)])).code).not.toBe(0)
  await waitUntil('the records of taken batches', () => joined.hasLogged(/has learnt which signed requests/))
  // It lacks the answer, and still knows the ledger.
  expect(await post(joined, early)).toMatchObject({ reason: expect.stringContaining(`ledger ${answer.seq} took`) })
  const forwarded = sign('add 2\n')
  expect(await post(joined, forwarded)).toMatchObject({ answers: [{ text: '7\n' }] })

  await waitUntil('the new validator', async () => {
    return (await runCli(['unl', 'add', first.dir, joined.publicKey, '--wait', '60'])).code === 0
  })
  await joined.waitFor('its role', ({ role }) => role === 'validator')
  const late = sign('add 1\n')
  const replies = await Promise.all(
    [early, forwarded, late].flatMap((each) => cluster.nodes.map((to) => post(to, each)))
  )
  expect(replies.slice(2).map(({ answers }) => answers?.[0]?.text)).toEqual(['7\n', '7\n', '8\n', '8\n'])
  await cluster.waitUntilSettled()
  await cluster.stopAll()

  for (const { dir } of cluster.nodes) expect(await callCli(['ledger', 'verify', dir])).toMatchObject({ code: 0 })
  const shown = await callCli(['ledger', 'show', first.dir, String(answer.seq)])
  expect(shown.stdout).toContain('"add 5"  a signed request, valid until')
  expect(await callCli(['replay', first.dir, '--to', String(answer.seq)])).toMatchObject({ code: 0 })
})
