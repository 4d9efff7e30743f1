/** Types the commands of a page into the machines of a lab, and compares what they print with what the page shows. */
import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect } from 'vitest'
import type { Internet } from '../../scripts/nat-lab/internet.ts'
import { makeTempDir } from '../helpers/cluster.ts'
import { MAIN } from '../helpers/node-process.ts'
import { showsIn } from '../helpers/shown-output.ts'
import { waitUntil } from '../helpers/wait.ts'
import { onCleanup } from './setup.ts'

type Step = { machine: string; command: string; shown: string }

/** Each command of a `console` block, with the machine of its prompt and the output below it. */
export function stepsOf(block: string): Step[] {
  return block.split(/^(?=\w+\$ )/m).map((step) => {
    const [, machine = '', command = '', shown = ''] = /^(\w+)\$ ([^\n]*)\n(.*)$/s.exec(step) ?? []
    return { machine, command, shown }
  })
}

/** Each machine works in the folder of its name below `dir`. */
export async function startReader(internet: Internet) {
  const dir = await makeTempDir()
  writeFileSync(join(dir, 'hp-p2p'), `#!/bin/sh\nexec '${process.execPath}' '${MAIN}' "$@"\n`, { mode: 0o755 })
  const children: ChildProcess[] = []
  onCleanup(() => {
    for (const child of children) child.kill('SIGKILL')
  })
  /** What the reader puts in place of `<name>`. */
  const known: Record<string, string | undefined> = {}

  function type(machine: string, command: string) {
    const cwd = join(dir, machine)
    mkdirSync(cwd, { recursive: true })
    const line = command.replace(/<(\w+)>/g, (all, name) => known[name] ?? expect.fail(`nothing has printed ${all}`))
    const env = { PATH: `${dir}:${process.env.PATH}`, HOME: cwd, TMPDIR: dir }
    const { namespace } = internet.host(machine)
    const named = ['unshare', '--uts', 'bash', '-c', `hostname ${machine} && exec bash -c "$0"`]
    const child = spawn('ip', ['netns', 'exec', namespace, ...named, line], { cwd, env })
    children.push(child)
    const run = { printed: '', ended: once(child, 'close') }
    for (const stream of [child.stdout, child.stderr])
      stream.on('data', (data) => {
        run.printed += data
      })
    return run
  }

  /** Returns what the command has printed, once that includes the shown lines. */
  async function follow({ machine, command, shown }: Step): Promise<string> {
    let run = type(machine, command)
    const describe = () => run.printed
    if (/^(\w+=\S+ )?hp-p2p (run|join) /.test(command)) {
      await waitUntil(`${machine}: ${command}`, () => showsIn(run.printed, shown), { describe })
    } else if (/^hp-p2p (peers|status)|\/v1\/read/.test(command)) {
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
    if (command.startsWith('hp-p2p id ')) known.address = /\/ip4\/11\.\S+/.exec(run.printed)?.[0]
    known[`${machine}_key`] ??= /with the key (\w{64})/.exec(run.printed)?.[1]
    return run.printed
  }

  return { dir, known, follow }
}
