/** Types the commands of docs/deployment.md on four machines with a real systemd. */
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { makeTempDir } from '../../helpers/cluster.js'
import { type Machine, NEEDS_MACHINES } from '../../helpers/machines.js'
import { MAIN } from '../../helpers/node-process.js'
import { run } from '../../helpers/pack.js'
import { showsIn } from '../../helpers/shown-output.js'
import { installBetterSqlite } from '../../helpers/sqlite-builds.js'
import { restoreLastNight } from './restore.js'
import { fetchHttps, SETUP_MS, startMachines, waitForSync } from './setup.js'

const PAGE = readFileSync(new URL('../../../docs/deployment.md', import.meta.url), 'utf8')
const COMMANDS = [...PAGE.matchAll(/^(\w+)\$ (.*)\n((?:(?!\w+\$ |```).*\n)*)/gm)]
/** The names and ports, the tarball, and sending the links. */
const OTHER_STEPS = 3

async function makeProject(): Promise<string> {
  const project = join(await makeTempDir(), 'orders')
  await run('/', process.execPath, MAIN, 'init', project, '--template', 'web')
  await run(project, 'npm', 'install', '--no-audit', '--prefer-offline')
  if (process.version.startsWith('v20')) {
    await run(project, 'cp', '-a', await installBetterSqlite(), '.')
    await run(project, 'npm', 'pkg', 'set', 'dependencies.better-sqlite3=*')
  }
  return project
}

it('the manual deploys a web application in 25 steps', { ...NEEDS_MACHINES, timeout: SETUP_MS }, async () => {
  expect(COMMANDS.length + OTHER_STEPS).toBe(25)
  const project = await makeProject()
  const machines = await startMachines('north', 'south', 'east', 'west')
  const on = (name: string): Machine => machines.find((each) => each.name === name) ?? expect.fail(name)
  await on('north').receive(project)

  let [invitation, hash] = ['', '']
  for (const [, name = '', command = '', shown = ''] of COMMANDS) {
    const printed = await on(name).run(command.replace('<invitation>', invitation).replace('<hash>', hash))
    expect(showsIn(printed, shown), `${command}\n${printed}`).toBe(true)
    invitation = /hpinvite1_\S+/.exec(printed)?.[0] ?? invitation
    hash = /^program +(\w{64})$/m.exec(printed)?.[1] ?? hash
  }

  for (const machine of machines) {
    const status = await waitForSync(machine)
    expect(status).toMatchObject({ role: 'validator', quorum: { validators: 4 } })
    expect(await fetchHttps(machine, '/'), 'the page pins the network').toContain(status.fullNetworkId)
  }
  expect(await on('north').run('find orders ! -user olga')).toBe('')

  await on('west').run('sudo systemctl start hp-p2p-backup@node')
  // The others agree on a change without the founder, which then comes back by itself.
  await on('north').halt('kill')
  for (const name of ['south', 'east']) await on(name).run('sudo hp-p2p config set roundtime 40000')
  await on('west').run('sudo hp-p2p config set roundtime 40000 --wait')
  await on('north').boot()
  await waitForSync(on('north'))
  expect(await on('north').run('sudo hp-p2p config ls')).toMatch(/roundtime +40000/)

  // West's backup is older than that change, which it gets from the others.
  const { publicKey } = await waitForSync(on('west'))
  await restoreLastNight(on('west'))
  expect(await waitForSync(on('west'))).toMatchObject({ publicKey, role: 'validator' })
  expect(await on('west').run('sudo hp-p2p config ls')).toMatch(/roundtime +40000/)
  expect(await fetchHttps(on('west'), '/')).toContain('<html')
})
