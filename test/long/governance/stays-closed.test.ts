/**
 * Takes every way in which a node of a closed network comes to exist. After each, a stranger tries every node that
 * runs. HP_P2P_MAIN names another build, to see that these tests find its holes.
 */
import { execFile } from 'node:child_process'
import { cp, mkdir, rm, stat, symlink, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { afterEach, describe, expect, it } from 'vitest'
import { createKeyPair } from '../../../src/base/crypto/index.ts'
import { adminRequest } from '../../../src/operator/admin-api/index.ts'
import { callJson } from '../../helpers/call-cli.ts'
import { makeTempDir } from '../../helpers/cluster.ts'
import { onFreePorts } from '../../helpers/node-dir.ts'
import { MAIN, type NodeProcess } from '../../helpers/node-process.ts'
import { findFreePort, HOST } from '../../helpers/ports.ts'
import { writeTree } from '../../helpers/trees.ts'
import { waitUntil } from '../../helpers/wait.ts'

const PATIENT = { timeoutMs: 180_000, everyMs: 500 }

const base = await makeTempDir()
const program = join(writeTree(base, { 'program.sh': '#!/bin/sh\n' }), 'program.sh')
const nodes: NodeProcess[] = []
let paths = 0
const newPath = () => join(base, String(paths++))
const addressOf = (node: NodeProcess) => `${HOST}:${node.ports.peerport}`

afterEach(async () => {
  for (const node of nodes.splice(0)) await node.kill()
})

async function run(words: string[], env: object = {}): Promise<string> {
  const options = { env: { ...process.env, ...env }, timeout: 300_000 }
  return (await promisify(execFile)(process.execPath, words, options)).stdout.trim()
}
const hp = (...words: string[]) => run([MAIN, ...words])

async function start(dir: string, keys: object = {}): Promise<NodeProcess> {
  const node = await onFreePorts(dir, { ...keys, upnp: 'off' })
  nodes.push(node)
  await node.start()
  await node.waitFor('its start', ({ networkId }) => networkId !== null, PATIENT.timeoutMs)
  return node
}

async function found(keys: object = {}, flags: string[] = []): Promise<NodeProcess> {
  const dir = newPath()
  await hp('new', dir, '--binary', program, ...flags)
  const node = await start(dir, keys)
  await node.waitFor('a ledger', ({ seq }) => seq > 0, PATIENT.timeoutMs)
  return node
}

async function invite(host: NodeProcess, ...flags: string[]): Promise<string> {
  return JSON.parse(await hp('invite', host.dir, ...flags, '--json')).invitation
}

async function joinBy(
  words: string[],
  keys: { seckeyfile?: string; reachability?: string } = {}
): Promise<NodeProcess> {
  const dir = newPath()
  await run([MAIN, 'join', dir, ...words, '--no-start'], { HP_P2P_CFG_SECKEYFILE: keys.seckeyfile })
  return await start(dir, keys)
}

async function admitNewKey(host: NodeProcess): Promise<{ seckeyfile: string }> {
  const [{ publicKey, secretKey }, seckeyfile] = [createKeyPair(), newPath()]
  await writeFile(seckeyfile, Buffer.from(secretKey).toString('hex'), { mode: 0o600 })
  await callJson(['peers', 'admit', host.dir, publicKey])
  return { seckeyfile }
}

/** Returns a validator, and its address through the founder's relay. */
async function foundWithRelay(): Promise<{ hidden: NodeProcess; address: string }> {
  const relay = await found({ relay: 'on', reachability: 'public' })
  const hidden = await joinBy([await invite(relay)], {
    reachability: 'private'
  })
  await hidden.waitFor('its admission', ({ role }) => role === 'validator', PATIENT.timeoutMs)
  const relayed = async () =>
    (await adminRequest(hidden.dir, '/v1/id')).multiaddrs.find((each) => each.includes('/p2p-circuit/p2p/'))
  return { hidden, address: await waitUntil('its relay', relayed, PATIENT) }
}

/** The volumes of one container, and the commands that the image runs on them. */
class Container {
  readonly flags: string[]
  readonly keys: object
  readonly #root = newPath()
  #node: NodeProcess | undefined

  constructor(flags: string[], keys: object = {}) {
    this.flags = flags
    this.keys = keys
  }

  async up(): Promise<NodeProcess> {
    await this.#node?.stop()
    const [dir, helper] = [join(this.#root, 'data/node'), join(this.#root, 'hp-container')]
    await mkdir(join(this.#root, 'data'), { recursive: true })
    await rm(helper, { force: true })
    await symlink(MAIN, helper)
    await run([helper, 'prepare', '--dir', dir, '--key-file', join(this.#root, 'key'), '--shared', base, ...this.flags])
    this.#node = await start(dir, this.keys)
    return this.#node
  }

  async loseData(): Promise<NodeProcess> {
    await this.#node?.stop()
    await rm(join(this.#root, 'data'), { recursive: true })
    return await this.up()
  }
}

/** The two host names differ before the first dot, as --validators requires. */
async function foundingContainers(): Promise<[Container, Container]> {
  const [first, second] = [await findFreePort(), await findFreePort()]
  const flags = ['--validators', `${HOST}:${first},localhost:${second}`, '--project', program, '--name']
  return [
    new Container([...flags, '127'], { peerport: first }),
    new Container([...flags, 'localhost'], { peerport: second })
  ]
}

async function invitedContainer(host: NodeProcess): Promise<Container> {
  const file = newPath()
  await writeFile(file, `\uFEFF${await invite(host, '--observer')}\r\n`)
  return new Container(['--invitation-file', file])
}

async function restore(node: NodeProcess, ...flags: string[]): Promise<NodeProcess> {
  const [file, dir] = [newPath(), newPath()]
  await hp('backup', node.dir, file, ...flags)
  await node.stop()
  await hp('restore', file, dir)
  return await start(dir)
}

/** Lists the running nodes through which a stranger can join. Any failure but a refusal fails the test. */
async function listOpen(): Promise<string[]> {
  const running = nodes.filter(({ isRunning }) => isRunning)
  expect(running).not.toEqual([])
  const open: string[] = []
  for (const node of running) {
    await hp('join', newPath(), addressOf(node), '--no-start', '--wait', '0.1').then(
      () => open.push(node.publicKey),
      ({ stderr }) => expect(stderr).toContain('is in a closed network')
    )
  }
  return open
}

async function expectClosedAfter(way: string): Promise<void> {
  expect(await listOpen(), `open after ${way}`).toEqual([])
}

describe('a closed network refuses a stranger at every node', { timeout: 600_000 }, () => {
  it('after its founding, and after each way to join it', async () => {
    const founder = await found()
    await expectClosedAfter('the founding')
    const ways: Record<string, () => Promise<NodeProcess>> = {
      'an invitation for an observer': async () => joinBy([await invite(founder, '--observer')]),
      'an address and an admitted key': async () => joinBy([addressOf(founder)], await admitNewKey(founder)),
      "an invited container's emptied volume": async () => {
        const container = await invitedContainer(founder)
        await container.up()
        await expectClosedAfter('an invited container')
        return await container.loseData()
      },
      // It comes last, because the network stands still once this validator has gone.
      'an invitation and an admitted key': async () => joinBy([await invite(founder)], await admitNewKey(founder))
    }
    for (const [name, way] of Object.entries(ways)) {
      const newcomer = await way()
      await expectClosedAfter(name)
      await newcomer.kill()
    }
  })

  it('after an invitation for a validator, and joins through a relay: invited, admitted, and by a knock', async () => {
    const { hidden, address } = await foundWithRelay()
    await joinBy([await invite(hidden, '--observer', '--address', address)])
    await joinBy([address], await admitNewKey(hidden))
    const admit = async () => {
      const find = async () =>
        (await nodes[0]?.peers())?.find(({ waitingSinceMs }) => waitingSinceMs)?.publicKey ?? undefined
      await hp('peers', 'admit', hidden.dir, await waitUntil('the knock', find, PATIENT))
    }
    await Promise.all([joinBy([address]), admit()])
    await expectClosedAfter('the joins')
  })

  it('after containers have founded it together, and the first has lost its volume', async () => {
    const [first, second] = await foundingContainers()
    await Promise.all([first.up(), second.up()])
    await expectClosedAfter('the founding')
    await first.loseData()
    await expectClosedAfter('the emptied volume')
  })

  it('after a copy with a new key, a restore, and a restore without keys', async () => {
    const [founder, copy] = [await found(), newPath()]
    await founder.stop()
    await cp(founder.dir, copy, { recursive: true })
    await hp('rekey', copy, '--force')
    const [original, rekeyed] = await Promise.all([start(founder.dir), start(copy)])
    await expectClosedAfter('the copy')
    await rekeyed.kill()
    const restored = await restore(original)
    await expectClosedAfter('the restore')
    await restore(restored, '--no-keys')
    await expectClosedAfter('the restore without keys')
  })

  it('after a recovery, and a join after it', async () => {
    const founder = await found()
    await founder.stop()
    const { publicKey } = JSON.parse(await hp('rekey', founder.dir, '--force', '--json'))
    const words = ['recover', founder.dir, '--unl', publicKey]
    const plan = await hp(...words, '--json').catch(async () => {
      // A recovery needs the result of the last ledger, which the stop may have cut short.
      const survivor = await start(founder.dir)
      await survivor.waitFor(
        'its last result',
        ({ seq, lastExecution }) => lastExecution?.seq === seq,
        PATIENT.timeoutMs
      )
      await survivor.stop()
      return await hp(...words, '--json')
    })
    const { recovery } = JSON.parse(plan)
    await hp(...words, '--accept', recovery)
    await joinBy([await invite(await start(founder.dir), '--observer'), '--recovery', recovery])
    await expectClosedAfter('the recovery')
  })
})

it('keeps other accounts out of a node that an edit has closed, and of one that joins it', async () => {
  const founder = await found({ restrict: true }, ['--open'])
  const guest = await joinBy([await invite(founder, '--observer')])
  for (const { dir } of [founder, guest]) expect((await stat(dir)).mode & 0o777).toBe(0o700)
})

it('leaves a container of an open network open, also while its inviter is down', { timeout: 600_000 }, async () => {
  const founder = await found({}, ['--open'])
  const container = await invitedContainer(founder)
  await container.up()
  await container.loseData()
  await founder.stop()
  const { publicKey } = await container.up()
  expect(await listOpen()).toEqual([publicKey])
})
