/** What an operator does to an aged node. Each row checks its result, so that a quick failure is never taken for speed. */

import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { appendFileSync, existsSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { Signer, verifySignature } from '../../../dist/base/crypto/index.js'
import { HotPocketClient } from '../../../dist/client/node.js'
import { adminRequest } from '../../../dist/operator/admin-api/index.js'
import { HOST } from '../../../test/helpers/ports.ts'
import { waitUntil } from '../../../test/helpers/wait.ts'
import { latencyOf } from '../measures.ts'
import { bytesIn, usageOf } from '../processes.ts'
import { RARE } from './history.ts'
import { INVITED_ROWS } from './invited.ts'
import { type Cost, measure } from './meter.ts'
import { PATIENCE_MS, type Row, type Scene, whenSynced } from './scene.ts'

const BACKUP = 'backup.hpb'
const UPLOADS = { count: 200, bytes: 300_000, users: 10, readers: 8 }
const IDLE = { ms: 3000, cpuS: 0.06 }
const SIGNATURES_TIMED = 5000
/** Each closes two ledgers, so the newest lies halfway between two checkpoints, as on average. */
const REQUESTS_BEFORE_REPLAY = 250

export type Outcome = Cost & { note: string }

const stop = (scene: Scene) => scene.stop()
const sizeOf = (scene: Scene, name: string) => `${(bytesIn(join(scene.dir, name)) / 1e6).toFixed(1)} MB`
const votes = ({ facts }: Scene) => facts.signatures

const command = (expected: RegExp, ...args: string[]): Row => ({
  run: async (scene) => void assert.match(await scene.hp(...args), expected)
})

const verify: Row = {
  signatures: ({ facts }) => facts.signatures + facts.requests,
  async run(scene) {
    const { checked, firstSeq } = JSON.parse(await scene.hp('ledger', 'verify', 'node', '--json'))
    assert.equal(firstSeq, scene.facts.first)
    assert.ok(checked >= scene.facts.ledgers)
    return undefined
  }
}

async function backUp(scene: Scene): Promise<string> {
  await scene.remove(BACKUP)
  await scene.hp('backup', 'node', BACKUP)
  return sizeOf(scene, BACKUP)
}

async function restore(scene: Scene): Promise<string> {
  const { first, tip } = JSON.parse(await scene.hp('restore', BACKUP, 'restored', '--json'))
  assert.equal(first, scene.facts.first)
  assert.ok(tip >= first + scene.facts.ledgers - 1)
  return sizeOf(scene, 'restored/hist/ledgers')
}

async function joinFully(scene: Scene): Promise<string> {
  const { seq } = await whenSynced(scene.node)
  const history = scene.facts.first === 1 ? 'full' : String(scene.facts.ledgers)
  await scene.hp('join', 'joined', `${HOST}:${scene.node.ports.peerport}`, '--history', history, '--no-start')
  const joined = await scene.launch('joined')
  try {
    await whenSynced(joined, seq)
    return `the new node takes ${usageOf(joined.pid).cpuS.toFixed(1)} s`
  } finally {
    await joined.stop()
  }
}

async function followRareTopic(scene: Scene): Promise<undefined> {
  const { seq } = await whenSynced(scene.node)
  const { first } = scene.facts
  const events = await scene.client.subscribe(RARE.topic, { cursor: String(first - 1) })
  let count = 0
  const counting = async (): Promise<void> => {
    for await (const _ of events) count++
  }
  const isThrough = () => Number.parseInt(events.cursor ?? '', 10) >= seq - 1
  await Promise.race([counting(), waitUntil('the last ledger', isThrough, { timeoutMs: PATIENCE_MS })])
  events.close()
  assert.equal(count, 1)
}

/** Sends a request each second until `work` is done. */
async function besideRequests(scene: Scene, work: Promise<unknown>): Promise<string> {
  const times: number[] = []
  const done = work.then(() => true)
  const next = async (): Promise<boolean> => {
    const startMs = performance.now()
    await scene.request()
    times.push(performance.now() - startMs)
    return await Promise.race([done, delay(1000, false)])
  }
  const send = async (): Promise<void> => {
    while (!(await next()));
  }
  await Promise.all([done, send()])
  const { p50Ms, maxMs } = latencyOf(times)
  return `${times.length} requests, median ${p50Ms.toFixed(0)} ms, slowest ${maxMs.toFixed(0)} ms`
}

function deploy(scene: Scene, option: string): Promise<string> {
  appendFileSync(join(scene.dir, 'app/bin/contract.mjs'), '// changed\n')
  return scene.hp('deploy', 'node', 'app', option)
}

/** The checks that follow a start would count into the row, and the more so the longer it takes. */
async function awaitBackgroundChecks(): Promise<void> {
  const isIdle = async () => (await measure(() => delay(IDLE.ms))).cost.cpuS < IDLE.cpuS
  await waitUntil('an idle node', isIdle, { timeoutMs: PATIENCE_MS })
}

/** The generated ledgers cannot be replayed, so real ones follow them. */
async function addRealLedgers(scene: Scene): Promise<void> {
  await scene.start()
  for (let count = 0; count < REQUESTS_BEFORE_REPLAY; count++) await scene.request()
  await waitUntil('the last result', async () => (await findLastRequest(scene)) !== undefined)
}

/** Returns the number of the newest ledger with a request, if a later one has recorded its result. */
async function findLastRequest(scene: Scene): Promise<number | undefined> {
  const ledgers = await adminRequest(join(scene.dir, 'node'), '/v1/ledgers?count=20')
  const [tip, ...older] = ledgers.toSorted((a, b) => b.seq - a.seq)
  return tip?.inputs === 0 ? older.find(({ inputs }) => inputs > 0)?.seq : undefined
}

async function replayNewest(scene: Scene): Promise<undefined> {
  const report = JSON.parse(await scene.hp('replay', 'node', '--seq', `${await findLastRequest(scene)}`, '--json'))
  assert.deepEqual(report.counts, { same: 1 })
}

async function measureDisk(scene: Scene): Promise<string> {
  const readAndCount = async (): Promise<number> => {
    await scene.request()
    // A read gives up while its replica is still being made.
    const read = () => waitUntil('a read', () => scene.client.read('last').catch(() => null), { timeoutMs: 600_000 })
    await Promise.all(Array.from({ length: UPLOADS.readers }, read))
    await scene.hp('query', 'node', '--files')
    // du fails if a file disappears meanwhile, and still prints the sum.
    return Number.parseInt(await scene.run('sh', '-c', 'du -sB1 node || true'), 10)
  }
  const before = await readAndCount()
  const upload = async (): Promise<void> => {
    const client = await HotPocketClient.connect(scene.node.userUrl)
    try {
      for (let count = 0; count < UPLOADS.count; count += UPLOADS.users)
        await client.upload(randomBytes(UPLOADS.bytes), 'a scan')
    } finally {
      await client.close()
    }
  }
  await Promise.all(Array.from({ length: UPLOADS.users }, upload))
  const perByte = ((await readAndCount()) - before) / (UPLOADS.count * UPLOADS.bytes)
  return `${perByte.toFixed(2)} bytes on disk for each uploaded byte`
}

export const ROWS = {
  /** The yardstick for `backup`. */
  copy: {
    prepare: stop,
    leaves: 'copied',
    async run(scene) {
      const copy = 'mkdir copied && cp -r node/state node/hist/ledgers copied'
      await scene.run('sh', '-c', `${copy} && find copied -type f -exec sha256sum {} + >/dev/null`)
      return sizeOf(scene, 'copied')
    }
  },
  'backup-stopped': { prepare: stop, run: backUp },
  'verify-stopped': { ...verify, prepare: stop },
  restore: {
    async prepare(scene) {
      await scene.stop()
      if (!existsSync(join(scene.dir, BACKUP))) await backUp(scene)
    },
    run: restore,
    signatures: votes,
    leaves: 'restored'
  },
  start: { prepare: stop, run: async (scene) => void (await scene.start()) },
  /** The background checks after a start, which also count into every other row of the running node. */
  idle: { run: () => delay(10_000, undefined) },
  status: command(/synced/, 'status', 'node'),
  doctor: command(/ledger/, 'doctor', 'node'),
  requests: command(/an order/, 'requests', 'node'),
  search: command(new RegExp(`order ${RARE.word}`), 'requests', 'node', '--search', RARE.word),
  topic: { run: followRareTopic },
  receipt: {
    run: async ({ client, facts }) => void assert.ok((await client.outcome(facts.ticket, { receipt: true })).receipt)
  },
  backup: { run: backUp },
  verify,
  join: { prepare: (scene) => scene.leaveGeneratedState(), run: joinFully, signatures: votes, leaves: 'joined' },
  ...INVITED_ROWS,
  replay: { prepare: addRealLedgers, needsIdleNode: true, run: replayNewest },
  'dry-run-idle': {
    needsIdleNode: true,
    run: async (scene) => void assert.match(await deploy(scene, '--dry-run'), /ran on a copy/)
  },
  'dry-run': { run: (scene) => besideRequests(scene, deploy(scene, '--dry-run')) },
  request: { run: (scene, seconds = 600) => besideRequests(scene, delay(1000 * seconds)) },
  deploy: { run: async (scene) => void (await deploy(scene, '--wait')) },
  'start-killed': {
    prepare: (scene) => scene.start().then(() => scene.stop('kill')),
    run: async (scene) => void (await scene.start())
  },
  disk: { run: measureDisk }
} satisfies Record<string, Row>

export type RowName = keyof typeof ROWS

/** The CPU seconds that one signature check takes now. */
function timeSignature(): number {
  const signer = new Signer(randomBytes(32))
  const vote = randomBytes(90)
  const signature = signer.sign(vote)
  const before = process.cpuUsage()
  for (let count = 0; count < SIGNATURES_TIMED; count++) assert.ok(verifySignature(signer.publicKey, vote, signature))
  return process.cpuUsage(before).user / 1e6 / SIGNATURES_TIMED
}

/** Runs a row for its checks alone. */
export async function tryRow(scene: Scene, name: RowName): Promise<void> {
  const row: Row = ROWS[name]
  await (row.prepare?.(scene) ?? scene.start())
  await row.run(scene, 0)
  await row.finish?.(scene)
}

export async function measureRow(scene: Scene, name: RowName, seconds?: number): Promise<Outcome> {
  const row: Row = ROWS[name]
  await (row.prepare?.(scene) ?? scene.start())
  if (row.needsIdleNode) await awaitBackgroundChecks()
  const { cost, result } = await measure(() => row.run(scene, seconds))
  await row.finish?.(scene)
  if (row.leaves !== undefined) await scene.remove(row.leaves)
  const notes = result === undefined ? [] : [result]
  if (row.signatures) notes.push(`its signatures take ${(row.signatures(scene) * timeSignature()).toFixed(1)} s`)
  return { ...cost, note: notes.join('; ') }
}
