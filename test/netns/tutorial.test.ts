import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { makeTempDir } from '../helpers/cluster.js'
import { MAIN } from '../helpers/node-process.js'
import { showsIn } from '../helpers/shown-output.js'
import { waitUntil } from '../helpers/wait.js'
import { createInternet, describeLab, onCleanup } from './setup.js'

const PAGE = readFileSync(new URL('../../docs/tutorial.md', import.meta.url), 'utf8')
const [, contract = ''] = /```js\n(.*?)```/s.exec(PAGE) ?? []

/** Each command of the page, with its machine and the output that the page shows. */
const steps = [...PAGE.matchAll(/```console\n(.*?)```/gs)]
  .flatMap(([, block = '']) => block.split(/^(?=\w+\$ )/m))
  .map((step) => {
    const [, machine = '', command = '', shown = ''] = /^(\w+)\$ ([^\n]*)\n(.*)$/s.exec(step) ?? []
    return { machine, command, shown }
  })

describeLab('the tutorial', () => {
  it('works as printed', { timeout: 600_000 }, async () => {
    const dir = await makeTempDir()
    const internet = await createInternet()
    for (const name of ['paris', 'tokyo']) await internet.addHost(name)
    await internet.addHome('ada', 'cone')
    await internet.addHome('bob', 'symmetric')
    writeFileSync(join(dir, 'hp-p2p'), `#!/bin/sh\nexec '${process.execPath}' '${MAIN}' "$@"\n`, { mode: 0o755 })
    const children: ChildProcess[] = []
    onCleanup(() => {
      for (const child of children) child.kill('SIGKILL')
    })
    const said = { invitation: '', hash: '' }

    function type(machine: string, command: string) {
      const cwd = join(dir, machine)
      mkdirSync(cwd, { recursive: true })
      const line = command.replace(/<(invitation|hash)>/, (_, name: keyof typeof said) => said[name])
      const env = { PATH: `${dir}:${process.env.PATH}`, HOME: cwd, TMPDIR: dir }
      const { namespace } = internet.host(machine)
      const child = spawn('ip', ['netns', 'exec', namespace, 'bash', '-c', line], { cwd, env })
      children.push(child)
      const run = { printed: '', ended: once(child, 'close') }
      for (const stream of [child.stdout, child.stderr])
        stream.on('data', (data) => {
          run.printed += data
        })
      return run
    }

    for (const { machine, command, shown } of steps) {
      let run = type(machine, command)
      const describe = () => run.printed
      if (/^hp-p2p (run|join) /.test(command)) {
        await waitUntil(`${machine}: ${command}`, () => showsIn(run.printed, shown), { describe })
      } else if (/^hp-p2p peers|\/v1\/read/.test(command)) {
        // A look may come before the network has got that far.
        await waitUntil(
          `${machine}: ${command}`,
          async () => {
            run = type(machine, command)
            await run.ended
            return showsIn(run.printed, shown)
          },
          { describe }
        )
      } else {
        expect(await run.ended, `${command}\n${run.printed}`).toEqual([0, null])
        expect(showsIn(run.printed, shown), `${command}\n${run.printed}`).toBe(true)
      }
      said.invitation = /hpinvite1_\S+/.exec(run.printed)?.[0] ?? said.invitation
      if (command.endsWith('deploy node guestbook')) said.hash = /[0-9a-f]{64}/.exec(run.printed)?.[0] ?? ''
      if (command.includes(' init ')) writeFileSync(join(dir, machine, 'guestbook/bin/contract.mjs'), contract)
    }
  })
})
