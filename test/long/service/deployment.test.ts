/** Types the commands of docs/deployment.md on four machines with a real systemd. */
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { makeTempDir } from '../../helpers/cluster.ts'
import { type Machine, NEEDS_MACHINES } from '../../helpers/machines.ts'
import { MAIN } from '../../helpers/node-process.ts'
import { run } from '../../helpers/pack.ts'
import { showsIn } from '../../helpers/shown-output.ts'
import { waitUntil } from '../../helpers/wait.ts'
import { restoreLastNight } from './restore.ts'
import { fetchHttps, SETUP_MS, startMachines, waitForSync } from './setup.ts'

const PAGE = readFileSync(new URL('../../../docs/deployment.md', import.meta.url), 'utf8')
const COMMANDS = [...PAGE.matchAll(/^(\w+)\$ (.*)\n((?:(?!\w+\$ |```).*\n)*)/gm)]
/** The names and ports, the tarball, and sending the links. */
const OTHER_STEPS = 3

async function makeProject(): Promise<string> {
  const project = join(await makeTempDir(), 'orders')
  await run('/', process.execPath, MAIN, 'init', project, '--template', 'web')
  await run(project, 'npm', 'install', '--no-audit', '--prefer-offline')
  return project
}

/** `join` keeps its terminal until the operator stops it to install the service. */
async function type(machine: Machine, command: string): Promise<string> {
  if (command.includes('service install')) await machine.run('[ ! -e join.log ] || hp-p2p stop node')
  if (!command.startsWith('hp-p2p join')) return await machine.run(command)
  await machine.run(`setsid ${command} >join.log 2>&1 </dev/null &`)
  await waitUntil('its key', async () => (await machine.attempt('grep -q "keeps its key" join.log')).code === 0)
  return await machine.run('cat join.log')
}

it('the manual deploys a web application in 21 steps', { ...NEEDS_MACHINES, timeout: SETUP_MS }, async () => {
  expect(COMMANDS.length + OTHER_STEPS).toBe(21)
  const project = await makeProject()
  const machines = await startMachines('north', 'south', 'east', 'west')
  const on = (name: string): Machine => machines.find((each) => each.name === name) ?? expect.fail(name)
  await on('north').receive(project)

  const known: Record<string, string | undefined> = {}
  for (const [, name = '', command = '', shown = ''] of COMMANDS) {
    const printed = await type(
      on(name),
      command.replace(/<(\w+)>/g, (all, word) => known[word] ?? expect.fail(all))
    )
    expect(showsIn(printed, shown), `${command}\n${printed}`).toBe(true)
    known.network_id ??= /^network id +(\S+)$/m.exec(printed)?.[1]
    known[`${name}_key`] ??= /with the key (\w{64})/.exec(printed)?.[1]
    known.hash = /^program +(\w{64})$/m.exec(printed)?.[1] ?? known.hash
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
