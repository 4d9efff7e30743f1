import { setTimeout as delay } from 'node:timers/promises'
import { expect, it, vi } from 'vitest'
import { inputIdOf } from '../../../src/base/codec/input-id.ts'
import { createKeyPair } from '../../../src/base/crypto/index.ts'
import { HotPocketClient } from '../../../src/client/node.ts'
import { readChain } from '../../helpers/chain.ts'
import { Cluster } from '../../helpers/cluster.ts'
import { FIRST_SEED } from '../../helpers/long.ts'
import { waitUntil } from '../../helpers/wait.ts'
import { Random } from '../../sim/random.ts'

// Nodes start several times here, on machines that may be slow.
vi.setConfig({ testTimeout: 240_000 })

/** More inputs than one user may have waiting. */
const MANY = 1500

it('a user of several nodes loses nothing that was promised, and nothing is done twice, whatever ends a connection', async () => {
  const cluster = await Cluster.start({ contract: 'book.sh' })
  const urls = cluster.nodes.map(({ userUrl }) => userUrl)
  const keyPair = createKeyPair()
  const client = await HotPocketClient.connect(urls, { keyPair, maxDelayMs: 500, notices: ['inputs_settled'] })
  const lineOf = new Map<string, string>()
  const settled = new Set<string>()
  const problems: string[] = []
  /** The lines that go to a node as it stops, by their number on the connection. It may refuse those. */
  const refusable = new Map<number, string>()
  const refused: string[] = []
  let answers = ''
  client.on('error', () => {})
  client.on('output', ({ bytes }) => {
    answers += Buffer.from(bytes).toString()
  })
  client.on('notice', ({ notice, status, ids = [], input = -1 }) => {
    const unwanted = notice === 'input_refused' ? refusable.get(input) : undefined
    if (unwanted !== undefined) refused.push(unwanted)
    else if (notice !== 'inputs_settled' || status !== 'ok') problems.push(`${notice} ${status}`)
    for (const line of ids.map((id) => lineOf.get(id) ?? 'unknown')) {
      if (settled.has(line)) problems.push(`${line} is settled twice`)
      if (!answers.includes(` ${line}\n`)) problems.push(`${line} is settled without its answer`)
      settled.add(line)
    }
  })
  const sendBurst = (name: string, length = 100): string[] => {
    const lines = Array.from({ length }, (_, index) => `${name}-${index}`)
    for (const line of lines) {
      const { challenge } = client
      const ordinal = client.send(`${line}\n`)
      if (name === 'stop') refusable.set(ordinal, line)
      lineOf.set(inputIdOf(keyPair.publicKey, challenge as string, ordinal, Buffer.from(`${line}\n`)), line)
    }
    return lines
  }
  const settle = (lines: string[]): Promise<boolean> =>
    waitUntil('the burst to be settled', () => lines.every((line) => settled.has(line)), {
      describe: async () => `${settled.size} settled, ${problems.slice(0, 5)}\n${await cluster.describe()}`
    })

  const random = new Random(FIRST_SEED)
  for (const end of ['kill', 'stop'] as const) {
    const node = cluster.nodes.find(({ userUrl }) => userUrl === client.url)
    if (node === undefined) throw new Error('not connected')
    await settle(sendBurst(`before-${end}`))
    // Of these some are in ledgers and some are not; none may be there twice.
    sendBurst(end, 300)
    await delay(random.between(0, 200))
    await node[end]()
    await waitUntil('another node', () => client.url !== null && client.url !== node.userUrl)
    refusable.clear()
    await settle(sendBurst(`after-${end}`))
    await node.start()
    await cluster.waitUntilReady()
  }

  const last = sendBurst('last', MANY)
  await client.close()
  await Promise.all(cluster.nodes.map((node) => node.waitFor('the last burst', (status) => status.pendingInputs === 0)))
  await cluster.waitUntilSettled()
  await cluster.stopAll()
  const book = (await readChain(cluster.node(0))).state.get('book')?.split('\n').slice(0, -1) ?? []
  const lines = book.map((line) => line.split(' ')[1] as string)
  expect(problems).toEqual([])
  expect(refused.filter((line) => lines.includes(line))).toEqual([])
  expect(new Set(lines).size).toBe(lines.length)
  expect(lines.filter((line) => line.startsWith('last-'))).toEqual(last)
  for (const line of settled) expect(lines.includes(line), line).toBe(true)
})
