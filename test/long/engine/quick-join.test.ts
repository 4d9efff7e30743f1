/** A lone validator with a long history is replaced by one that votes first. Each test goes on from the one before. */
import { mkdtemp, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { afterAll, beforeAll, expect, it, vi } from 'vitest'
import { makeFixture } from '../../../scripts/bench/aged/fixture.ts'
import { RARE } from '../../../scripts/bench/aged/history.ts'
import { Scene } from '../../../scripts/bench/aged/scene.ts'
import { HotPocketClient } from '../../../src/client/node.ts'
import { SHORT_HISTORY } from '../../../src/governance/join/quick-start.ts'
import { NO_ROOM_FOR_HISTORY } from '../../helpers/held-backfill.ts'
import { MAIN, type NodeProcess } from '../../helpers/node-process.ts'
import { HOST } from '../../helpers/ports.ts'
import { quickDir } from '../../helpers/quick-dir.ts'
import { waitUntil } from '../../helpers/wait.ts'

const PATIENCE_MS = 600_000
const INVITATION_MS = 30_000
vi.setConfig({ testTimeout: PATIENCE_MS, hookTimeout: PATIENCE_MS })

let scene: Scene
let successor: NodeProcess
let oldKey: string
let client: HotPocketClient
let oldestEvent: Promise<unknown>

const json = async (...args: string[]) => JSON.parse(await scene.hp(...args, '--json'))

beforeAll(async () => {
  const dir = await mkdtemp(join(quickDir(), 'hp-quick-join-'))
  // A new node has the empty state, and would replay the generated ledgers if they named it.
  await makeFixture(dir, { ledgers: SHORT_HISTORY + 200, first: 1, attachments: 1, attachmentBytes: 1 })
  scene = new Scene(dir, MAIN)
  await scene.leaveGeneratedState()
  oldKey = (await json('id', 'node')).publicKey
})

afterAll(async () => {
  await client?.close()
  await successor?.stop()
  await scene.stop()
  await scene.remove('.')
})

it('starts from the genesis with an explicit --history full', async () => {
  await scene.joinInvited('archive', '--history', 'full')
  expect(await json('ledger', 'verify', 'archive')).toMatchObject({ firstSeq: 1, checked: 0 })
})

it('admits a node that has taken its invitation in time, and is ready only after the expiry', async () => {
  const address = `${HOST}:${scene.node.ports.peerport}`
  const invitation = await scene.hp('invite', 'node', '--address', address, '--expires', `${INVITATION_MS / 1000}s`)
  await Promise.all([scene.hp('join', 'new', invitation.trim(), '--no-start'), delay(INVITATION_MS)])
  successor = await scene.launch('new', NO_ROOM_FOR_HISTORY)
  await successor.waitFor(
    'admission',
    ({ role }) => {
      expect(successor.tail()).not.toContain('invitation has expired')
      return role === 'validator'
    },
    PATIENCE_MS
  )
})

it('votes without the old ledgers, and says everywhere that they are still to come', async () => {
  const status = await successor.waitFor('its status', () => true, PATIENCE_MS)
  expect(status.outputsAwaited).toBeGreaterThan(4000)
  await scene.request()
  expect(await scene.hp('ledger', 'verify', 'new')).toMatch(/Missing here: the ledgers before \d+/)
  await expect(scene.hp('ledger', 'show', 'new', '5')).rejects.toThrow('is not here yet')
  const { path, awaitedBefore } = await json('backup', 'new', 'backups', '--keep', '1')
  expect(path).toContain(`-from-${awaitedBefore}.hpb`)
  await scene.hp('restore', path, 'restored')
  expect(await json('ledger', 'verify', 'restored')).toMatchObject({ awaitedBefore })

  client = await HotPocketClient.connect(successor.userUrl)
  await expect(client.outcome(scene.facts.ticket)).rejects.toThrow('has not yet fetched')
  const onBehind = vi.fn()
  oldestEvent = (await client.subscribe(RARE.topic, { cursor: '0', onBehind }))[Symbol.asyncIterator]().next()
  await waitUntil('the notice', () => /has not yet fetched/.test(onBehind.mock.calls.join()))
})

it('passes the wait on to a node that joins through it', async () => {
  await scene.hp('join', 'third', `127.0.0.1:${successor.ports.peerport}`, '--no-start')
  expect(await json('ledger', 'verify', 'third')).toHaveProperty('awaitedBefore')
})

it.each(['node', 'new'])('does not let the last holder go, at %s', async (name) => {
  await expect(scene.hp('unl', 'remove', name, oldKey)).rejects.toThrow(/still (be )?fetching old ledgers/)
})

it('names what only the old node has', async () => {
  await scene.hp('integration', 'add', 'node', 'backoffice')
  await writeFile(join(scene.dir, 'node', 'oracle.key'), 'secret')
  await scene.hp('backup', 'node', 'node.hpb')
  await expect(scene.hp('unl', 'remove', 'new', 'node', oldKey)).rejects.toThrow(
    /integration backoffice ends.*private files oracle.key:.*backups are made of this node/s
  )
})

it('fetches all of them despite kills, and then takes over', async () => {
  successor.nodeFlags = []
  for (const left of [4000, 2000, 0]) {
    await successor.kill()
    await successor.start()
    await successor.waitFor('progress', ({ outputsAwaited }) => outputsAwaited <= left, PATIENCE_MS)
  }
  await scene.request()
  await scene.node.waitFor(
    'a second full history',
    ({ conditions }) => !conditions?.some(({ code }) => code === 'history-at-risk')
  )
  await scene.hp('unl', 'remove', 'node', 'new', oldKey, '--wait')
  await scene.stop()
  expect(await json('ledger', 'verify', 'new')).toMatchObject({ ok: true, firstSeq: 1, outputsMissing: 0 })
  expect(await oldestEvent).toMatchObject({ value: { topic: RARE.topic } })
  expect((await client.outcome(scene.facts.ticket, { receipt: true })).receipt).toBeDefined()
})
