/** `npm run bench multisig` measures signing over the party line, with `collect` and with the example, each on a network of its own. */
import { once } from 'node:events'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { parseOptions, readCount, refuse } from '../../options.ts'
import { makeProject } from '../network.ts'
import { createDevnet } from '../rival/hp.ts'
import { ask, awaitAllSigners, type Devnet, measureHealthy, measurePauses, measureStalls, NODES } from './scenes.ts'

const USAGE = `usage: npm run bench multisig -- [--scene healthy,pause,stalls] [--contract collect,example]
  [--count REQUESTS] [--pauses 2] [--networks 2] [--burst 10] [--build DIR]`
const DELAY_MS = 25
const START_MAX_MS = 120_000

const { values } = parseOptions(USAGE, {
  args: process.argv.slice(3),
  options: {
    scene: { type: 'string' },
    contract: { type: 'string' },
    count: { type: 'string' },
    pauses: { type: 'string', default: '2' },
    networks: { type: 'string', default: '2' },
    burst: { type: 'string', default: '10' },
    build: { type: 'string', default: fileURLToPath(new URL('../../..', import.meta.url)) }
  }
})

function choose(given: string | undefined, all: string[]): string[] {
  const chosen = given?.split(',') ?? all
  return chosen.every((name) => all.includes(name)) ? all.filter((name) => chosen.includes(name)) : refuse(USAGE)
}

const scenes = choose(values.scene, ['healthy', 'pause', 'stalls'])
const contracts = choose(values.contract, ['collect', 'example'])
const count = values.count === undefined ? null : readCount(values.count, 'count', 1)
const pauses = readCount(values.pauses, 'pauses', 1)
/** Under stalls a ledger takes over a second, so several networks share the requests. */
const size = readCount(values.networks, 'networks', 1)
const burst = readCount(values.burst, 'burst', 1)
const dir = await mkdtemp(join(tmpdir(), 'hp-p2p-bench-'))
const ending = new AbortController()
const fail = (error: Error): void => ending.abort(error)
const networks: [name: string, network: Devnet][] = []

async function start(name: string): Promise<void> {
  const contract = name === 'collect' ? join(dir, 'project') : 'multisig'
  if (name === 'collect') await makeProject(contract, new URL('contract.mjs', import.meta.url))
  const site = { dir: join(dir, String(networks.length)), size: NODES, delayMs: DELAY_MS, ended: ending.signal, fail }
  const network = await createDevnet(site, { packageDir: resolve(values.build), contract, sandbox: 'on' })
  networks.push([name, network])
  for (let node = 0; node < NODES; node++) network.start(node)
  const endMs = performance.now() + START_MAX_MS
  while (performance.now() < endMs && !(await ask(network).catch(() => null))?.signatures) await delay(500)
  if ((await awaitAllSigners(network)) === null) throw new Error(`not all validators sign with ${name}`)
  await network.checkDelay?.()
}

async function measure(): Promise<void> {
  for (const name of contracts) await start(name)
  console.log('| Scene | Contract | Result |\n|---|---|---|')
  if (scenes.includes('healthy'))
    for (const [name, network] of networks)
      console.log(`| Healthy | ${name} | ${await measureHealthy(network, count ?? 100, name === 'collect')} |`)
  // The other scenes mostly wait, so the networks share their time.
  if (scenes.includes('pause'))
    await Promise.all(
      networks.map(async ([name, network]) =>
        console.log(`| One pauses for 10 s | ${name} | ${await measurePauses(network, pauses)} |`)
      )
    )
  if (!scenes.includes('stalls')) return
  for (const name of contracts) for (let started = 1; started < size; started++) await start(name)
  await Promise.all(
    contracts.map(async (name) => {
      const own = networks.flatMap(([contract, network]) => (contract === name ? [network] : []))
      console.log(`| One is down, and one stalls | ${name} | ${await measureStalls(own, count ?? 500, burst)} |`)
    })
  )
}

// A frozen node would outlive this process.
for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, () => fail(new Error('interrupted')))
try {
  await Promise.race([measure(), once(ending.signal, 'abort')])
  ending.signal.throwIfAborted()
} finally {
  ending.abort()
  for (const [, network] of networks) {
    for (const pid of network.pids()) process.kill(pid, 'SIGCONT')
    await network.stop()
  }
  await rm(dir, { recursive: true, force: true, maxRetries: 3 })
}
