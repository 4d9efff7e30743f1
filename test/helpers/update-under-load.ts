/** Four validators of the last release are updated one by one, while users move money in a database of several megabytes. */
import { randomBytes } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { expect } from 'vitest'
import { WIRE, wireOf } from '../../src/base/model/wire.ts'
import { adminRequest } from '../../src/operator/admin-api/index.ts'
import { GalleryNetwork } from '../gallery/network.ts'
import { Random } from '../sim/random.ts'
import { Books } from './bank.ts'
import { checkOneChain } from './chain.ts'
import { onCleanup } from './cleanup.ts'
import { makeTempDir } from './cluster.ts'
import { FIRST_SEED } from './long.ts'
import { MAIN } from './node-process.ts'
import { buildRelease, PREVIOUS_RELEASE } from './old-release.ts'
import { startDevnet } from './release.ts'
import { type Tree, writeTree } from './trees.ts'
import { waitUntil } from './wait.ts'

const NODES = 4
const USERS = 16
const ACCOUNTS = 30_000
/** So many transfers are answered while a node is away, and again after its return. */
const TRANSFERS = 100
const random = new Random(FIRST_SEED)
const WAIT = { timeoutMs: 180_000 }
/** Transfers sleep, so that the nodes do not compete for the cores. The old release makes no room for one that returns. */
export const BANK = readFileSync(new URL('../fixtures/bank/db.py', import.meta.url), 'utf8').replace(
  'if command == "pay":',
  '$&\n        __import__("time").sleep(0.02)'
)

/** Repeats a request at any nodes under one key, and under a new one if it is known to have had no effect. */
async function request(network: GalleryNetwork, path: string, body: string): Promise<unknown> {
  const drawKey = () => `${Math.floor(Date.now() / 1000)}-${randomBytes(16).toString('hex')}`
  for (let key = drawKey(); ; await delay(200)) {
    const sent = { method: 'POST', body, headers: { 'idempotency-key': key } }
    const answer = await fetch(network.originOf(random.between(0, NODES - 1)) + path, sent)
      .then(async (response) => ({ isDone: response.ok, text: await response.text() }))
      .catch(() => null)
    if (answer?.isDone) return JSON.parse(answer.text)
    if (answer !== null && JSON.parse(answer.text).effect === 'none') key = drawKey()
  }
}

/**
 * @param path takes the bank's requests
 * @param filesOf returns the project, given the folder of the last release
 */
export async function updateUnderLoad(path: string, filesOf: (release: string) => Tree): Promise<void> {
  const base = await makeTempDir()
  const [dir, release] = [join(base, 'network'), join(base, 'release')]
  const old = buildRelease(PREVIOUS_RELEASE.commit, release)
  const project = writeTree(join(base, 'project'), filesOf(release))
  const founded = await startDevnet(['--dir', dir, '--contract', project], onCleanup, old)
  await founded.stop()
  const nodes = await GalleryNetwork.run({ dir, nodes: NODES, main: old }, async (network) => {
    const books = new Books(ACCOUNTS)
    const teller = { request: (body: string) => request(network, path, body), read: () => Promise.reject() }
    await books.open(teller)
    let isOver = false
    let [answeredMs, longestGapMs] = [performance.now(), 0]
    const users = Array.from({ length: USERS }, async () => {
      while (!isOver) {
        await books.pay(teller)
        longestGapMs = Math.max(longestGapMs, performance.now() - answeredMs)
        answeredMs = performance.now()
      }
    })
    const awaitTransfers = (goal = books.transfers + TRANSFERS) =>
      Promise.race([...users, waitUntil('transfers', () => books.transfers >= goal, WAIT)])
    const wireAt = async (node: string) => wireOf((await adminRequest(node, '/v1/config')).agreed)
    try {
      for (const [index, node] of network.nodes.entries()) {
        await awaitTransfers()
        expect(await wireAt(node.dir)).toBe(PREVIOUS_RELEASE.wire)
        await node.stop()
        await awaitTransfers()
        node.main = MAIN
        await network.startNode(index)
      }
      await waitUntil('the new wire version', async () => (await wireAt(network.node(0).dir)) === WIRE.newest, WAIT)
      await awaitTransfers()
    } finally {
      isOver = true
    }
    await Promise.all(users)
    // It depends on the machine, so it is reported and not judged.
    console.info(`The longest gap between ${books.transfers} answers took ${Math.round(longestGapMs)} ms.`)
    await books.audit(teller)
    expect(await network.hasOneState()).toBe(true)
    return network.nodes
  })
  await checkOneChain(nodes, { isStateSettled: false })
}
