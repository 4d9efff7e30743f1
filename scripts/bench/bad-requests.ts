/**
 * `npm run bench attack -- --on requests [--seconds 30] [--budget 2000] [--only REGEXP]`
 *
 * Measures what honest users wait while an attacker with new keys sends one bad request a second.
 */
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import Table from 'cli-table3'
import { HotPocketClient } from '../../dist/client/node.js'
import { WIRE } from '../../src/base/model/wire.ts'
import { RawUser } from '../../test/helpers/hostile-user.ts'
import { parseOptions } from '../options.ts'
import { quantile } from './measures.ts'
import { makeProject, startNetwork } from './network.ts'

const USAGE = 'usage: npm run bench attack -- --on requests [--seconds 30] [--budget 2000] [--only REGEXP]'
const ATTACKER = '127.0.0.66'
const HONEST_EVERY_MS = 200
const VALIDATORS = 4
/** The first word is the bad request. The attacker sends to the first validator, unless the name says otherwise. */
const SCENES = ['none', 'hang', 'loop', 'crash', 'random', 'hang at an observer']

const { values } = parseOptions(USAGE, {
  allowPositionals: true,
  options: {
    on: { type: 'string' },
    seconds: { type: 'string', default: '30' },
    budget: { type: 'string', default: '2000' },
    only: { type: 'string', default: '' }
  }
})
const [seconds, budget] = [Number(values.seconds), Number(values.budget)]
if (!(seconds > 0 && Number.isInteger(budget))) {
  console.error(USAGE)
  process.exit(2)
}

/** The time of one request, or null if it is not answered. Each comes from a new key, as a visitor's does. */
async function timeRequest(url: string): Promise<number | null> {
  const client = await HotPocketClient.connect(url)
  const startMs = performance.now()
  const answer = await client.request('add').catch(() => null)
  const ms = performance.now() - startMs
  await client.close()
  return typeof answer === 'number' ? ms : null
}

/** Each scene has a network of its own, because the attacker's requests still wait at its end. */
async function play(scene: string, project: string): Promise<string[]> {
  const observers = scene.endsWith('observer') ? 1 : 0
  const settings = { wireversion: WIRE.newest, pubmaxcpm: 0 }
  const network = await startNetwork(VALIDATORS + observers, settings, project, observers)
  const entrance = network.urls[observers > 0 ? VALIDATORS : 0] as string
  const attackers: RawUser[] = []
  const attack = async (): Promise<void> => {
    const user = await RawUser.join(entrance, undefined, ATTACKER)
    attackers.push(user)
    user.send(`${scene.split(' ')[0]}\n`)
  }
  try {
    for (const url of network.urls) await timeRequest(url)
    const requests: Promise<number | null>[] = []
    for (let step = 0; step * HONEST_EVERY_MS < 1000 * seconds; step++) {
      const pause = delay(HONEST_EVERY_MS)
      if (scene !== 'none' && (step * HONEST_EVERY_MS) % 1000 === 0) await attack()
      requests.push(timeRequest(network.urls[step % network.urls.length] as string))
      await pause
    }
    const times = (await Promise.all(requests)).filter((ms) => ms !== null).sort((a, b) => a - b)
    const inTime = times.filter((ms) => ms <= 3 * budget).length
    return [
      scene,
      `${times.length} of ${requests.length}`,
      `${((100 * inTime) / requests.length).toFixed(0)} %`,
      ...[0.5, 0.95, 1].map((share) => `${quantile(times, share).toFixed(0)} ms`)
    ]
  } finally {
    for (const user of attackers) user.end()
    await network.stop()
  }
}

const project = await mkdtemp(join(tmpdir(), 'hp-p2p-bench-'))
try {
  await makeProject(project, new URL('../../test/fixtures/budget/contract.mjs', import.meta.url), { budget })
  const head = ['bad request', 'honest answered', 'within three budgets', 'p50', 'p95', 'longest']
  const table = new Table({ head, style: { head: [], border: [] } })
  for (const scene of SCENES.filter((name) => new RegExp(values.only).test(name)))
    table.push(await play(scene, project))
  console.log(table.toString())
} finally {
  await rm(project, { recursive: true, force: true })
}
