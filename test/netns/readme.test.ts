import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { wrapText } from '../../src/cli/terminal/terminal.ts'
import { readSample } from '../helpers/samples.ts'
import { startReader, stepsOf } from './reader.ts'
import { createInternet, describeLab } from './setup.ts'

const OF_TEST_MACHINE =
  /^(warning|note) +(validator-slow|no-process-limit|few-open-files|no-sandbox|disk-low).*\n.*\n/gm

describeLab("the README's network", () => {
  it('works as printed', { timeout: 480_000 }, async () => {
    const internet = await createInternet()
    for (const name of ['paris', 'tokyo']) await internet.addHost(name)
    await internet.addHome('ada', 'cone')
    await internet.addHome('bob', 'symmetric')
    const { dir, follow } = await startReader(internet)
    await follow({ machine: 'paris', command: 'hp-p2p init hello --template node', shown: '' })
    writeFileSync(join(dir, 'paris/hello/bin/contract.mjs'), await readSample('README.md', 'A first contract'))
    mkdirSync(join(dir, 'ada'))
    writeFileSync(join(dir, 'ada/user.mjs'), await readSample('docs/without-libraries.md', 'Log in on a WebSocket'))
    const node = 'WebSocket' in globalThis ? 'node ' : 'node --experimental-websocket '

    for (const step of stepsOf(await readSample('README.md', 'A real network'))) {
      // Keys and ledgers differ from run to run.
      const shown = step.shown.replace(/[\da-f]{16}…|(?<=ms +)\d+/g, '…')
      const printed = await follow({ ...step, shown, command: step.command.replace(/^node /, node) })
      if (process.env.HP_DEBUG) console.log(printed)
    }
    const status = (machine: string, shown: string) => follow({ machine, command: 'hp-p2p status node', shown })
    for (const machine of ['paris', 'ada', 'bob']) {
      const readStatus = async () => (await status(machine, 'state  synced')).replace(OF_TEST_MACHINE, '')
      let printed = ''
      // A starved validator lags for a moment.
      await expect
        .poll(async () => (printed = await readStatus()), { timeout: 120_000, interval: 1000 })
        .not.toMatch(/^(warning|problem) |127\.0\.0\.1/m)
      if (process.env.HP_DEBUG) console.log(printed)
      const rows = printed
        .trimEnd()
        .split('\n')
        .flatMap((line) => wrapText(line, 100, true))
      expect(rows.length, printed).toBeLessThan(24)
    }

    const unplug = 'for link in $(ls /sys/class/net | grep -vx lo); do ip link set $link down; done'
    await follow({ machine: 'ada', command: unplug, shown: '' })
    const offline = await status('ada', '…this machine has no network connection')
    expect(offline.replace(OF_TEST_MACHINE, '').match(/^(warning|problem) /gm), offline).toHaveLength(1)
  })
})
