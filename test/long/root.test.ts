/** Every command of the program, as root, in every scene of the oracle. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { symlinkSync } from 'node:fs'
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest'
import { judge, LINES, listCommands, SCENES } from '../helpers/root-oracle.js'
import { giveTo, NEEDS_USERS, OPERATOR, SharedMachine, STRANGER } from '../helpers/shared-machine.js'
import { waitUntil } from '../helpers/wait.js'

vi.setConfig({ testTimeout: 180_000, hookTimeout: 120_000 })

const commands = await listCommands()
/** Unless these start a program, the oracle has seen nothing. */
const STARTING = ['dev', 'devnet', 'check', 'replay', 'new', 'run']

describe('root', NEEDS_USERS, () => {
  let machine: SharedMachine
  beforeAll(async () => {
    machine = new SharedMachine()
    await machine.makeOriginal()
  })
  afterAll(() => machine.remove())

  describe.each(Object.keys(SCENES) as (keyof typeof SCENES)[])('on %s', (scene) => {
    // The stranger's project is the same in all scenes.
    const isPlain = scene === 'a stopped node'
    const chosen = commands.filter((command) => isPlain || /DIR|NEW/.test(LINES[command] ?? 'DIR'))

    it.each(chosen)('%s does nothing with root’s rights', async (command) => {
      const { faults, starts, err } = await judge(machine, scene, command)
      expect(faults.slice(0, 3), err).toEqual([])
      expect(err).not.toMatch(/see --help|unexpected:/)
      if (isPlain && STARTING.includes(command)) expect(starts, err).toEqual([STRANGER])
    })
  })

  it('is not misled by a user who keeps swapping a node for a link to root’s', async () => {
    const folder = machine.folder('stranger/race', STRANGER, 0o755)
    const dir = await machine.copyNode('stranger/race/node', STRANGER)
    symlinkSync(machine.at('vault/node'), `${folder}/link`)
    giveTo(STRANGER, folder)
    const swap = `for (;;) for (const name of ['link', 'own']) {
      fs.renameSync('node', name === 'link' ? 'own' : 'link')
      fs.renameSync(name, 'node')
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, name === 'link' ? 1 : 1 + 300 * Math.random() ** 4)
    }`
    const swapper = spawn(process.execPath, ['-e', swap], { cwd: folder, uid: STRANGER, gid: STRANGER })
    try {
      machine.takeStarts()
      for (let round = 0; round < 12; round++) await machine.run(['replay', dir])
      expect(swapper.exitCode).toBeNull()
      expect(machine.takeStarts()).not.toContain(0)
    } finally {
      swapper.kill()
      if (swapper.exitCode === null) await once(swapper, 'close')
    }
  })

  it('approves on the running nodes of two users in one command', async () => {
    const dirs = [await machine.copyNode('stranger/one', STRANGER), await machine.copyNode('operator/two', OPERATOR)]
    const stops = [await machine.startNode(dirs[0] as string), await machine.startNode(dirs[1] as string)]
    for (const dir of dirs)
      await waitUntil('the node', async () => (await machine.run(['health', dir, '--ready'])).code === 0)
    const { code, out, err } = await machine.run(['config', 'set', ...dirs, 'roundtime', '300'])
    for (const stop of stops) await stop()
    expect([code, err]).toEqual([0, ''])
    for (const dir of dirs) expect(out).toContain(dir)
  })

  it.each([
    ['a service', 'lib/hp-p2p/shop', '/var/lib/hp-p2p/shop', 65_532],
    ['root', 'roots', null, 0]
  ])('deploys a project from the operator’s closed home to a node of %s', async (_, name, path, uid) => {
    const [dir, project] = [path ?? machine.at(name), machine.makeProject('operator/app', OPERATOR)]
    await machine.copyNode(name, uid)
    const stop = await machine.startNode(dir)
    const { code, err } = await machine.run(['deploy', dir, project, '--wait'], { isSudo: true })
    await stop()
    expect(code, err).toBe(0)
    expect(machine.takeStarts().sort()).toEqual(expect.arrayContaining([uid, OPERATOR]))
  })

  it('reaches a node whose owner cannot use the path, as in the volume of a container', async () => {
    machine.folder('volumes', 0, 0o700)
    const { code, err } = await machine.run(['ledger', 'ls', await machine.copyNode('volumes/node', STRANGER)])
    expect(code, err).toBe(0)
  })
})
