/** What root does on a machine with other users. test/long/cli/root.test.ts runs the whole oracle. */
import { execFileSync } from 'node:child_process'
import * as fs from 'node:fs'
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest'
import { readBackupStatus } from '../../../src/operator/backup/record.ts'
import { judge, LINES, listCommands } from '../../helpers/root-oracle.ts'
import { ACCOUNT, giveTo, NEEDS_USERS, NODES, OPERATOR, SharedMachine, STRANGER } from '../../helpers/shared-machine.ts'

vi.setConfig({ testTimeout: 90_000, hookTimeout: 90_000 })

it('the oracle has a command line for every command', async () => {
  expect((await listCommands()).sort()).toEqual(Object.keys(LINES).sort())
})

const ownersOf = (path: string): number[] => [
  ...new Set(execFileSync('find', [path, '-printf', '%U ']).toString().trim().split(' ').map(Number))
]

describe('root', NEEDS_USERS, () => {
  let machine: SharedMachine
  const sudo = (line: string, cwd = 'operator') => machine.run(line.split(' '), { isSudo: true, cwd: machine.at(cwd) })
  beforeAll(async () => {
    machine = new SharedMachine()
    await machine.makeOriginal()
  })
  afterAll(() => machine.remove())

  it.each([
    ['a running node, under sudo', STRANGER],
    ['a link that root has made, under a service’s name', ACCOUNT]
  ] as const)('starts another user’s program only as that user: %s', async (scene, uid) => {
    const { faults, starts } = await judge(machine, scene, 'replay')
    expect(faults).toEqual([])
    expect(starts.filter((each) => each !== uid)).toEqual([])
  })

  it('writes into another user’s node as that user', async () => {
    expect(await judge(machine, 'a stopped node', 'peers name')).toMatchObject({ code: 0, faults: [] })
  })

  it('chooses no stranger’s node by default, and takes a service by its name', async () => {
    await machine.copyNode('tmp/shop', STRANGER)
    expect(await sudo('replay', 'tmp')).toMatchObject({
      code: 2,
      err: expect.stringContaining("another user's (shop)")
    })
    const service = await machine.copyNode('lib/hp-p2p/shop', ACCOUNT)
    machine.enableService('shop')
    const { out } = await sudo('forget-votes shop --json', 'tmp')
    expect([JSON.parse(out).dir, ownersOf(service)]).toEqual([`${NODES}/shop`, [ACCOUNT]])
  })

  it('restores a nightly backup for the caller, and names the next step', async () => {
    const folder = machine.folder('lib/hp-p2p-backups/shop', ACCOUNT, 0o700)
    fs.copyFileSync(machine.at('node.hpb.age'), `${folder}/night.hpb.age`)
    giveTo(ACCOUNT, folder)
    const { out, err } = await sudo(
      'restore /var/lib/hp-p2p-backups/shop/night.hpb.age shop --identity ../operator-key.txt'
    )
    expect(out, err).toContain('Next: `sudo hp-p2p service install shop`')
    expect([fs.readdirSync(machine.at('operator')), ownersOf(machine.at('operator'))]).toEqual([['shop'], [OPERATOR]])
  })

  it('keeps a new node that needs a low port, but not in a stranger’s folder', async () => {
    const folders = [machine.folder('own', OPERATOR, 0o755), machine.folder('foreign', STRANGER, 0o755)]
    for (const folder of folders) expect((await sudo(`new ${folder}/node --pubport 443`)).code).toBe(0)
    expect(folders.map((folder) => ownersOf(`${folder}/node`))).toEqual([[0], [STRANGER]])
  })

  async function startOnLowPort(uid: number, isSudo = true) {
    const dir = await machine.copyNode('tmp/low', uid)
    const config = `${dir}/cfg/hp.cfg`
    const keys = { ip: '0.0.0.0', pubport: 443, mdns: false }
    fs.writeFileSync(config, JSON.stringify({ ...JSON.parse(fs.readFileSync(config, 'utf8')), ...keys }))
    fs.writeFileSync(
      `${dir}/bin/contract.sh`,
      `#!/bin/sh\ncat /proc/$$/status >> ${dir}/rights\n${machine.at('contract.sh')}\n`
    )
    machine.takeStarts()
    return { dir, stop: await machine.startNode(dir, { isSudo, hasOwnNetwork: true }) }
  }

  it.each([
    ['under sudo', true],
    ['in a unit of root’s', false]
  ])('lets a user’s node open a low port %s, and gives its contract no such right', async (_, isSudo) => {
    const listRights = (path: string) => fs.readFileSync(path, 'utf8').match(/^Cap(Prm|Inh|Amb):\s0*[1-9a-f]\w*/gm)
    const { dir, stop } = await startOnLowPort(OPERATOR, isSudo)
    expect(listRights(`/proc/${stop.pid}/status`)).toEqual(['CapPrm:\t0000000000000400'])
    await stop()
    expect([machine.takeStarts(), listRights(`${dir}/rights`)]).toEqual([[OPERATOR], null])
  })

  it('opens no low port for a stranger’s node under sudo', async () => {
    const { stop } = await startOnLowPort(STRANGER)
    expect((await stop()).err).toContain('port 443 on 0.0.0.0 may not be bound')
  })

  it('restores into no place that a stranger has taken first', async () => {
    const taken = machine.folder('tmp/taken', STRANGER, 0o755)
    const { code } = await sudo(`restore ${machine.at('node.hpb')} ${taken}`)
    expect([code, fs.readdirSync(taken)]).toEqual([1, []])
  })

  it('gives a backup to the caller, and follows no stranger’s link with it', async () => {
    const dir = await machine.copyNode('stranger/node', STRANGER)
    expect((await sudo(`backup ${dir} mine.hpb`)).code).toBe(0)
    expect(ownersOf(machine.at('operator/mine.hpb'))).toEqual([OPERATOR])
    fs.symlinkSync(machine.at('vault'), machine.at('stranger/backups'))
    giveTo(STRANGER, machine.at('stranger/backups'))
    expect((await sudo(`backup ${dir} backups/planted`, 'stranger')).err).toContain(`a link that user ${STRANGER} can`)
    expect(fs.readdirSync(machine.at('vault'))).toEqual(['node'])
  })

  it('rotates the backups of a user’s node in root’s folder, and records how that went', async () => {
    const dir = await machine.copyNode('stranger/node', STRANGER)
    const folder = `${machine.folder('nights', 0, 0o700)}/shop/daily`
    const backUp = (into: string, ...more: string[]) => machine.run(['backup', dir, into, '--keep', '1', ...more])
    expect(await backUp(folder)).toMatchObject({ code: 0 })
    expect(await backUp(folder, '--recipients-file', 'recipients.txt')).toMatchObject({ code: 0 })
    const names = fs.readdirSync(folder)
    expect([names, ownersOf(folder), ownersOf(dir)]).toEqual([[expect.stringMatching(/\.age$/)], [0], [STRANGER]])
    fs.symlinkSync(machine.at('vault'), machine.at('stranger/nights'))
    giveTo(STRANGER, machine.at('stranger/nights'))
    expect(await backUp('stranger/nights/shop')).toMatchObject({ code: 1 })
    expect(fs.readdirSync(machine.at('vault'))).toEqual(['node'])
    expect(readBackupStatus(dir)).toMatchObject({
      last: { path: `${folder}/${names[0]}` },
      failure: { reason: expect.stringContaining(`a link that user ${STRANGER} can`) }
    })
  })

  it('reads a backup and an export of the caller’s that lie in root’s folder', async () => {
    const folder = machine.folder('closed', 0, 0o700)
    for (const [name, line] of [
      ['node.hpb', 'query FILE --paths'],
      ['ledgers.hpl', 'ledger verify FILE']
    ] as const) {
      fs.copyFileSync(machine.at(name), `${folder}/${name}`)
      giveTo(OPERATOR, `${folder}/${name}`)
      const { code, err } = await sudo(line.replace('FILE', `${folder}/${name}`))
      expect(code, err).toBe(0)
    }
  })

  it('hashes another user’s folder that is no node', async () => {
    const { code, err } = await sudo(`state hash ${machine.folder('stranger/data', STRANGER, 0o755)}`)
    expect(code, err).toBe(0)
  })

  it('builds another user’s project as that user, away from the terminal, also behind a link in a closed folder', async () => {
    const project = machine.makeProject('stranger/app', STRANGER)
    fs.appendFileSync(`${project}/bin/contract.sh`, `echo $$ $(cut -d' ' -f6 /proc/$$/stat) > session\n`)
    fs.symlinkSync(project, `${machine.folder('links', 0, 0o700)}/app`)
    machine.takeStarts()
    await machine.run(['new', machine.at('links/node'), '--binary', machine.at('links/app')])
    expect(machine.takeStarts()).not.toContain(0)
    await machine.run(['new', machine.at('links/other'), '--binary', project])
    const [pid, session] = fs.readFileSync(`${project}/session`, 'utf8').trim().split(' ')
    expect([machine.takeStarts(), session]).toEqual([[STRANGER], pid])
  })

  it.each([
    ['build', 'echo "# new" >> bin/contract.sh'],
    [
      'deploybuild',
      'mkdir $HP_OUT/bin; date > cache/used; echo "# new" | cat bin/contract.sh - > $HP_OUT/bin/contract.sh; chmod +x $HP_OUT/bin/*'
    ]
  ])('runs a %s as the owner although root has left files in the project', async (key, script) => {
    const project = machine.makeProject('operator/app', OPERATOR)
    const settings = { binary: 'bin/contract.sh', [key]: ['sh', '-ec', `sh bin/contract.sh; ${script}`] }
    fs.writeFileSync(`${project}/contract.json`, JSON.stringify(settings))
    machine.folder('operator/app/cache', 0, 0o755)
    giveTo(0, `${project}/bin`)
    await machine.copyNode('operator/app/node', 0)
    machine.takeStarts()
    const { code, err } = await sudo(`new ${key} --binary app`)
    expect([code, machine.takeStarts()], err).toEqual([0, [OPERATOR]])
    expect(fs.readFileSync(machine.at('operator', key, 'bin/contract.sh'), 'utf8')).toMatch(/app\n# new\n$/)
  })

  it('says as whom a failed build has run', async () => {
    const project = machine.makeProject('stranger/app', STRANGER)
    fs.appendFileSync(`${project}/bin/contract.sh`, `ls ${machine.at('vault')}\n`)
    const { err } = await machine.run(['new', machine.at('failed'), '--binary', project])
    expect(err).toContain(`the build ran as user ${STRANGER}, and not as root`)
  })

  it.each(['closed Node.js', 'no CAP_SETUID'] as const)(
    'works on a mounted project itself, and warns, but never on another user’s node: %s',
    async (limit) => {
      const [project, dir] = [machine.makeProject('stranger/app', STRANGER), machine.at('stranger/made')]
      fs.rmSync(dir, { recursive: true, force: true })
      fs.mkdirSync(`${project}/state/notes`, { recursive: true })
      fs.writeFileSync(`${project}/state/notes/first`, 'seed data')
      giveTo(STRANGER, project)
      const { code, err } = await machine.run(['new', dir, '--binary', project], { limit })
      expect([code, ownersOf(dir)], err).toEqual([0, [0]])
      expect(fs.readFileSync(`${dir}/state/notes/first`, 'utf8')).toBe('seed data')
      expect(err).toContain(`works as root on files of user ${STRANGER}`)
      machine.takeStarts()
      await machine.run(['new', `${dir}2`, '--binary', project], { limit, isSudo: true })
      await machine.run(['replay', await machine.copyNode('stranger/node', STRANGER)], { limit })
      expect(machine.takeStarts()).not.toContain(0)
    }
  )

  it('runs its own node in another user’s folder, as in a container, and warns', async () => {
    const dir = await machine.copyNode('stranger/roots', 0)
    fs.chownSync(dir, STRANGER, STRANGER)
    machine.takeStarts()
    const { out, err } = await (await machine.startNode(dir))()
    expect(machine.takeStarts()).toEqual([0])
    expect(out + err).toContain('The node and its contract run as root')
    expect(err).toContain(`which user ${STRANGER} can change`)
  })
})
