/**
 * Takes every way in which a node of a closed network comes to exist. After each, a stranger tries every node that
 * runs. HP_P2P_MAIN names another build, to see that the table finds its holes.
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

async function start(dir: string, keys: object = {}, main = MAIN): Promise<NodeProcess> {
  const node = await onFreePorts(dir, { ...keys, upnp: 'off' })
  node.main = main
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
  return JSON.parse(await run([host.main, 'invite', host.dir, ...flags, '--json'])).invitation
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

  async up(main = MAIN): Promise<NodeProcess> {
    await this.#node?.stop()
    const [dir, helper] = [join(this.#root, 'data/node'), join(this.#root, 'hp-container')]
    await mkdir(join(this.#root, 'data'), { recursive: true })
    await rm(helper, { force: true })
    await symlink(main, helper)
    await run([helper, 'prepare', '--dir', dir, '--key-file', join(this.#root, 'key'), '--shared', base, ...this.flags])
    this.#node = await start(dir, this.keys, main)
    return this.#node
  }

  async loseData(main = MAIN): Promise<NodeProcess> {
    await this.#node?.stop()
    await rm(join(this.#root, 'data'), { recursive: true })
    return await this.up(main)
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
    // Only its own release can connect to a node of 0.8.
    await run([
      node.main,
      'join',
      newPath(),
      addressOf(node),
      '--no-start',
      ...(node.main === MAIN ? ['--wait', '0.1'] : [])
    ]).then(
      () => open.push(node.publicKey),
      ({ stderr }) => expect(stderr).toContain('is in a closed network')
    )
  }
  return open
}

const WAYS: Record<string, () => Promise<unknown>> = {
  founding: () => found(),
  'invitations for a validator and an observer': async () => {
    const founder = await found()
    for (const flags of [['--observer'], []]) await joinBy([await invite(founder, ...flags)])
  },
  'an address and an admitted key': async () => {
    const founder = await found()
    await joinBy([addressOf(founder)], await admitNewKey(founder))
  },
  'an invitation and an admitted key': async () => {
    const founder = await found()
    await joinBy([await invite(founder)], await admitNewKey(founder))
  },
  'a relay, with an invitation and with an admitted key': async () => {
    const { hidden, address } = await foundWithRelay()
    await joinBy([await invite(hidden, '--observer', '--address', address)])
    await joinBy([address], await admitNewKey(hidden))
  },
  'a knock at a relay': async () => {
    const { hidden, address } = await foundWithRelay()
    const admit = async () => {
      const find = async () =>
        (await nodes[0]?.peers())?.find(({ waitingSinceMs }) => waitingSinceMs)?.publicKey ?? undefined
      await hp('peers', 'admit', hidden.dir, await waitUntil('the knock', find, PATIENT))
    }
    await Promise.all([joinBy([address]), admit()])
  },
  'containers that found together': async () => Promise.all((await foundingContainers()).map((each) => each.up())),
  "the founding container's emptied volume": async () => {
    const [first, second] = await foundingContainers()
    await Promise.all([first.up(), second.up()])
    await first.loseData()
  },
  'an invited container': async () => (await invitedContainer(await found())).up(),
  "an invited container's emptied volume": async () => {
    const container = await invitedContainer(await found())
    await container.up()
    await container.loseData()
  },
  'a restore': async () => restore(await found()),
  'a restore without keys': async () => restore(await found(), '--no-keys'),
  'a copy with a new key': async () => {
    const [founder, copy] = [await found(), newPath()]
    await founder.stop()
    await cp(founder.dir, copy, { recursive: true })
    await hp('rekey', copy, '--force')
    await Promise.all([start(founder.dir), start(copy)])
  },
  'a recovery, and a join after it': async () => {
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
  }
}

describe('a closed network', { timeout: 600_000 }, () => {
  it.each(Object.entries(WAYS))('refuses a stranger at every node after %s', async (_, way) => {
    await way()
    expect(await listOpen()).toEqual([])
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
