/** Every command of the program, as root, in every scene of the oracle. */
import { execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync, statSync, symlinkSync, writeFileSync } from 'node:fs'
import { open } from 'node:fs/promises'
import { connect } from 'node:tls'
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest'
import { findFreePort } from '../../helpers/ports.ts'
import { judge, LINES, listCommands, OPTION_LINES, SCENES } from '../../helpers/root-oracle.ts'
import { ACCOUNT, giveTo, NEEDS_USERS, NODES, OPERATOR, SharedMachine, STRANGER } from '../../helpers/shared-machine.ts'
import { waitUntil } from '../../helpers/wait.ts'

vi.setConfig({ testTimeout: 180_000, hookTimeout: 120_000 })

const commands = [...(await listCommands()), ...Object.keys(OPTION_LINES)]
/** Unless these start a program, the oracle has seen nothing. */
const STARTING = ['dev', 'devnet', 'check', 'replay', 'new', 'run', 'backup --copy-to', 'backup --restic']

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
    const chosen = commands.filter(
      (command) => isPlain || /DIR|NEW/.test(LINES[command] ?? OPTION_LINES[command] ?? 'DIR')
    )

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

  it('does not build a project that a user puts in place after the look at it', async () => {
    const pipe = machine.at('inputs')
    execFileSync('mkfifo', ['-m', '666', pipe])
    const checking = machine.run(['check', machine.at('tmp/late'), '--adapter', 'stdio', '--inputs', pipe])
    // The command opens its inputs after the look, and reads them before the build.
    const inputs = await open(pipe, 'w')
    machine.makeProject('tmp/late', STRANGER)
    machine.takeStarts()
    await inputs.writeFile('hello\n')
    await inputs.close()
    const { err } = await checking
    expect(machine.takeStarts(), err).toEqual([STRANGER])
  })

  it('checks an example while it stands in a folder such as /tmp', async () => {
    const { code, err } = await machine.run(['check', 'echo', '--rounds', '1'], { cwd: machine.at('tmp') })
    expect(code, err).toBe(0)
  })

  it('runs a mounted project on a network while Node.js is closed to its owner', async () => {
    const made = machine.at('stranger/example')
    await machine.run(['init', made, '--example', 'echo'], { limit: 'closed Node.js' })
    giveTo(STRANGER, made)
    const ran = await machine.run(['dev', made, '--once', '--nodes', '1'], { limit: 'closed Node.js' })
    expect(ran.code, ran.err).toBe(0)
  })

  it('under sudo, puts no stranger’s project on a network of root’s', async () => {
    const project = machine.makeProject('stranger/shared', STRANGER)
    machine.folder('stranger/shared/.devnet', 0, 0o755)
    await machine.copyNode('stranger/shared/.devnet/node1', 0)
    machine.takeStarts()
    const { err } = await machine.run(['dev', project, '--once', '--nodes', '1'], { isSudo: true })
    expect([machine.takeStarts(), err]).toEqual([[], expect.stringContaining('would run as root')])
  })

  it('keeps no way back to root while it serves another user’s project', async () => {
    const project = machine.makeProject('stranger/served', STRANGER)
    machine.takeStarts()
    const child = machine.start(['devnet', '--contract', project, '--nodes', '1'])
    const closed = once(child, 'close')
    await waitUntil('the build', () => machine.takeStarts().length > 0)
    const status = readFileSync(`/proc/${child.pid}/status`, 'utf8')
    child.kill()
    await closed
    expect(/^Uid:(.*)/m.exec(status)?.[1]?.trim().split('\t')).toEqual(Array(4).fill(`${STRANGER}`))
  })

  it('keeps running its own node whose settings are mounted from another user', async () => {
    const dir = await machine.copyNode('mounted', 0)
    giveTo(STRANGER, `${dir}/cfg`)
    machine.takeStarts()
    const { err } = await (await machine.startNode(dir))()
    expect([machine.takeStarts(), err]).toEqual([[0], expect.stringContaining(`which user ${STRANGER} can change`)])
  })

  it('makes a service’s node from a HotPocket contract in the operator’s closed home', async () => {
    const folder = machine.folder('operator/dist', OPERATOR, 0o755)
    writeFileSync(`${folder}/index.js`, '')
    const { code, err } = await machine.run(['new', `${NODES}/hot`, '--hotpocket', folder], { isSudo: true })
    expect(code, err).toBe(0)
    expect(statSync(machine.at('lib/hp-p2p/hot/state/index.js')).uid).toBe(ACCOUNT)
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

  it('adds integrations to a service, stopped and running, with a header from the operator’s closed home', async () => {
    const dir = await machine.copyNode('lib/hp-p2p/firm', ACCOUNT)
    machine.enableService('firm')
    writeFileSync(machine.at('operator/key.txt'), 'X-Api-Key: a\n', { mode: 0o600 })
    giveTo(OPERATOR, machine.at('operator/key.txt'))
    const webhook = ['--webhook', 'http://127.0.0.1:9', '--topic', 'none', '--header', '@key.txt']
    const add = (name: string) =>
      machine.run(['integration', 'add', 'firm', name, ...webhook], { isSudo: true, cwd: machine.at('operator') })
    const results = [await add('erp')]
    const stop = await machine.startNode(`${NODES}/firm`)
    results.push(await add('crm'))
    await stop()
    for (const { out, err } of results) expect(out, err).toContain('hpt_')
    const file = `${dir}/cfg/integrations.json`
    expect([statSync(file).uid, readFileSync(file, 'utf8').match(/x-api-key/g)?.length]).toEqual([ACCOUNT, 2])
  })

  describe('with a certificate that only root may read', () => {
    function issue(name: string): void {
      const line = `req -x509 -newkey ed25519 -nodes -keyout key.pem -out cert.pem -subj /CN=${name}`
      execFileSync('openssl', line.split(' '), { cwd: machine.folder('tls', 0, 0o700), stdio: 'ignore' })
    }

    async function makeNode(name: string, uid: number, key = 'tls/key.pem') {
      issue('first')
      const [dir, pubport] = [await machine.copyNode(name, uid), await findFreePort()]
      const settings = JSON.parse(readFileSync(`${dir}/cfg/hp.cfg`, 'utf8'))
      const tls = { pubport, pubcert: machine.at('tls/cert.pem'), pubkeyfile: machine.at(key) }
      writeFileSync(`${dir}/cfg/hp.cfg`, JSON.stringify({ ...settings, ...tls }))
      return { dir, pubport }
    }

    async function readServedName(port: number): Promise<unknown> {
      const socket = connect({ host: '127.0.0.1', port, rejectUnauthorized: false })
      const name = await once(socket, 'secureConnect').then(() => socket.getPeerCertificate().subject.CN, String)
      socket.destroy()
      return name
    }

    it('serves HTTPS after a restore under sudo, follows a renewal, and runs the program as the caller', async () => {
      const { dir, pubport } = await makeNode('operator/https', 0)
      const how = { isSudo: true, cwd: machine.at('operator') }
      await machine.run(['backup', dir, 'https.hpb'], how)
      const { out, err } = await machine.run(['restore', 'https.hpb', 'restored'], how)
      expect(out, err).toContain('Next: `sudo hp-p2p run restored`')
      await machine.run(['forget-votes', 'restored'], how)
      const doctor = await machine.run(['doctor', 'restored'], how)
      expect(doctor.out + doctor.err).not.toContain('EACCES')
      machine.takeStarts()
      const stop = await machine.startNode('restored', how)
      await expect.poll(() => readServedName(pubport), { timeout: 60_000 }).toBe('first')
      issue('second')
      await expect.poll(() => readServedName(pubport), { timeout: 120_000, interval: 1000 }).toBe('second')
      const hasReader = () => execFileSync('ps', ['-eww', '-o', 'args']).includes(machine.at('tls/key.pem'))
      expect(hasReader()).toBe(true)
      await stop()
      await waitUntil('the end of root’s reader', () => !hasReader())
      expect(machine.takeStarts()).toEqual([OPERATOR])
    })

    it.each([
      ['a stranger’s node', STRANGER, true, undefined],
      ['a user’s node without sudo', OPERATOR, false, undefined],
      ['a file that is not its key', OPERATOR, true, 'vault/node/cfg/hp.cfg']
    ])('reads nothing for %s, and names the way out', async (_, uid, isSudo, key) => {
      const { dir } = await makeNode('tmp/https', uid, key)
      const { err } = await (await machine.startNode(dir, { isSudo }))()
      expect(err).toMatch(/pubkeyfile \S+ cannot be read \(EACCES\).*chown/)
    })
  })

  it('reaches a node whose owner cannot use the path, as in the volume of a container', async () => {
    machine.folder('volumes', 0, 0o700)
    const { code, err } = await machine.run(['ledger', 'ls', await machine.copyNode('volumes/node', STRANGER)])
    expect(code, err).toBe(0)
  })
})
