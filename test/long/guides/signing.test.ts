import { execFile } from 'node:child_process'
import { once } from 'node:events'
import { readFile, rename, rm, writeFile } from 'node:fs/promises'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { expect, it, onTestFinished, vi } from 'vitest'
import { createKeyPair } from '../../../dist/base/crypto/index.js'
import { HotPocketClient } from '../../../dist/client/node.js'
import { createTreasury } from '../../../scripts/wallet/treasury.ts'
import type { NodeStatus } from '../../../src/operator/admin-api/index.ts'
import { runCli } from '../../helpers/cli.ts'
import { Cluster, makeTempDir } from '../../helpers/cluster.ts'
import { succeed } from '../../helpers/project-network.ts'
import { readSample } from '../../helpers/samples.ts'

const SLOW = { timeout: 600_000 }

async function makeProject(source: string): Promise<string> {
  const dir = await makeTempDir()
  await succeed('init', dir)
  await writeFile(join(dir, 'bin/contract.mjs'), source)
  return dir
}

async function ask(cluster: Cluster, node: number, body: string): Promise<string> {
  const url = `${cluster.node(node).userUrl.replace('ws', 'http')}/v1/request`
  return await (await fetch(url, { method: 'POST', body })).text()
}

it('the example treasury has the right types, and passes its own tests', SLOW, async () => {
  const cwd = await makeTempDir()
  await succeed('init', cwd, '--example', 'treasury')
  const env = { ...process.env, NODE_EXTRA_CA_CERTS: process.env.HP_REGISTRY_CA_CERTS }
  const running = promisify(execFile)('npm', ['test'], { cwd, env })
  const { stdout } = await running.catch((error) => expect.fail(error.message + error.stdout))
  expect(stdout).toMatch(/ pass 16\n. fail 0\n/)
})

it('every node warns once the treasury has lost a signer, until its key is back', SLOW, async () => {
  const [contract, keyPair] = [await makeTempDir(), createKeyPair()]
  // A cluster's nodes do not get the `env` of contract.json.
  const treasury = createTreasury([['process.env.TREASURER', `'${keyPair.publicKey}'`]])
  vi.stubEnv('NODE_EXTRA_CA_CERTS', process.env.HP_REGISTRY_CA_CERTS)
  await treasury.makeProject(contract, keyPair.publicKey)
  vi.unstubAllEnvs()
  const cluster = await Cluster.start({ contract })
  await treasury.placeKeys(cluster.nodes)
  const client = await HotPocketClient.connect(cluster.node(0).userUrl, { keyPair, sign: true })
  onTestFinished(() => client.close())
  await vi.waitFor(() => treasury.open(client, 1), { timeout: 120_000 })
  const warns = ({ conditions }: NodeStatus) =>
    conditions.some(({ cause }) => /job check-signers has failed/.test(cause))
  const [keys, away] = [join(cluster.node(3).dir, 'signer'), join(await makeTempDir(), 'signer')]

  await rename(keys, away)
  await client.request(treasury.order(0).message)
  await cluster.waitUntil('a warning on all nodes', async () => (await cluster.statuses()).every(warns))
  await rename(away, keys)
  await vi.waitUntil(async () => !(await cluster.statuses()).some(warns), { timeout: 300_000, interval: 1000 })
})

it("the guide's median fetches its prices in the sandbox", SLOW, async () => {
  let fetches = 0
  const server = createServer((_, response) => response.end(JSON.stringify({ price: 100 + (fetches++ % 4) })))
  onTestFinished(() => void server.close())
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const dir = await makeProject(await readSample('docs/contracts.md', 'The party line'))
  const keys = (await readSample('docs/contracts.md', 'The party line', 'json')).replace(
    'https://prices.example',
    `http://127.0.0.1:${(server.address() as AddressInfo).port}`
  )
  const path = join(dir, 'contract.json')
  await writeFile(path, JSON.stringify({ ...JSON.parse(await readFile(path, 'utf8')), ...JSON.parse(keys) }))
  // On a starved machine, a process's first fetch may miss its timeout.
  const { stdout, stderr } = await runCli(['dev', dir, '--once'], undefined, 'a\nb\nc\n')
  expect(stdout, stderr).toMatch(/^10[0-3]$/m)
})

it('a signer with a wrong key is reported on every node, until its value is accepted', SLOW, async () => {
  const contract = await makeProject(`import { existsSync } from 'node:fs'
    import { serve } from './hp-contract.mjs'
    serve(async ({ text }, { party }) => text === 'plain' ? 'ok' :
      Object.keys(await party.collect(existsSync('wrong-key') ? 'garbage' : text, { accept: (value) => value === text })).length)`)
  const cluster = await Cluster.start({ contract, observers: 1 })
  const wrong = cluster.node(3)
  const namedBy = ({ conditions }: NodeStatus) =>
    conditions.filter(({ code }) => code === 'party-line-rejected').map(({ subject }) => subject)
  const signUntilAllName = (subjects: string) =>
    cluster.waitUntil(`all nodes to name "${subjects}"`, async () => {
      await ask(cluster, 0, 'sign')
      return (await cluster.statuses()).every((status) => namedBy(status).join() === subjects)
    })
  await writeFile(join(wrong.dir, 'wrong-key'), '')
  await signUntilAllName(wrong.publicKey)
  for (let count = 0; count < 3; count++) await ask(cluster, 0, 'plain')
  expect((await cluster.statuses()).map(namedBy)).toEqual(Array(5).fill([wrong.publicKey]))
  const { stdout } = await runCli(['status', wrong.dir])
  expect(stdout).toMatch(/^survives .*; for signing, 1 validator failed already$/m)
  await rm(join(wrong.dir, 'wrong-key'))
  await signUntilAllName('')
})

it('no node keeps a warning after calls have timed out on only some validators', SLOW, async () => {
  // The validators that a request names send their value, and give up before the others' can come.
  const contract = await makeProject(`import { serve } from './hp-contract.mjs'
    serve(async ({ text }, { party, node, state }) => {
      state.set('last', text)
      if (!text.includes(node)) await party.receive(200)
      return await party.quorum('ok', text.includes(node) ? 1 : 5000)
    })`)
  const cluster = await Cluster.start({ contract })
  const keys = cluster.nodes.map(({ publicKey }) => publicKey)
  const logged = (node: number, words: RegExp) => cluster.node(node).hasLogged(words)
  await cluster.waitUntil('one node to be outvoted', async () => {
    await ask(cluster, 0, `${keys[3]}`)
    return logged(3, /was late for the party line/)
  })
  await cluster.waitUntil('a void ledger', async () => {
    await ask(cluster, 0, `${keys[2]} ${keys[3]}`)
    return [0, 1].every((node) => logged(node, /because a validator ran out of time/))
  })
  await cluster.waitUntil('no warning', async () => {
    await ask(cluster, 0, 'nobody')
    const conditions = (await cluster.statuses()).flatMap((status) => status.conditions)
    return !conditions.some(({ code }) => /^(results-differ|execution-failed|contract-fails|program-fault)$/.test(code))
  })
})
