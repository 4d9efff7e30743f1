import { rename, stat, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import type { DoctorReport } from '../../../src/operator/admin-api/index.ts'
import { callCli } from '../../helpers/call-cli.ts'
import { Cluster } from '../../helpers/cluster.ts'
import { warningsOf } from '../../helpers/warnings.ts'

/** What `doctor` says about one thing. */
async function examine(dir: string, name: string): Promise<DoctorReport['checks'][number] | undefined> {
  const { stdout } = await callCli(['doctor', dir, '--json'])
  return (JSON.parse(stdout) as DoctorReport).checks.find((check) => check.name === name)
}

describe('what an operator is told', () => {
  it('a contract that never works, with the reason and its log', async () => {
    const cluster = await Cluster.create({ contract: 'exit-code.sh', nodes: 1, config: { roundtime: 200 } })
    const node = cluster.node(0)
    await writeFile(join(node.dir, 'bin', 'exit-code.sh'), '#!/bin/bash\necho broken >&2\nexit 3\n')
    await node.start()
    const found = await node.waitFor('some failures', (status) =>
      warningsOf(status).some((words) => /[3-9] executions in a row/.test(words))
    )
    expect(warningsOf(found).join('\n')).toMatch(
      /the contract does not work: .*\(exit code 3\).*log\/contract\.stderr\.log/
    )
    expect(await examine(node.dir, 'contract')).toMatchObject({
      state: 'problem',
      found: expect.stringMatching(/exit code 3/)
    })
  })

  it('nothing about a C library without statx, on which the node works', async () => {
    const cluster = await Cluster.create({ contract: 'counter', nodes: 1, config: { roundtime: 200 } })
    const node = cluster.node(0)
    const hook = join(cluster.dir, 'old-library.cjs')
    await writeFile(
      hook,
      `const Module = require('node:module')
       const load = Module._load
       Module._load = (name, ...rest) => {
         const loaded = load(name, ...rest)
         if (name !== 'koffi') return loaded
         const openOld = (...args) => {
           const library = loaded.load(...args)
           const func = (prototype) => {
             if (prototype.includes(' statx(')) throw new Error('Cannot find function')
             return library.func(prototype)
           }
           return { func }
         }
         return { ...loaded, load: openOld }
       }`
    )
    node.nodeFlags = ['--require', hook]
    await cluster.startAll()
    const user = await cluster.connect(0)
    expect(await user.ask('add 1\n')).toBe('1\n')
    expect(warningsOf(await node.waitFor('an answer', () => true)).join()).not.toContain('statx')
  })

  it('a directory that is moved while its node runs', async () => {
    const cluster = await Cluster.start({ contract: 'counter', nodes: 1, config: { roundtime: 200 } })
    const node = cluster.node(0)
    const user = await cluster.connect(0)
    expect(await user.ask('add 1\n')).toBe('1\n')
    const moved = `${node.dir}-moved`
    await rename(node.dir, moved)
    expect(await node.exited).toBe('exit code 1')
    // Nothing is made anew where it was.
    expect(await stat(node.dir).catch(() => null)).toBeNull()
    await rename(moved, node.dir)
    expect(node.tail()).toMatch(/was moved or removed while the node ran: start the node again/)
    expect(await callCli(['ledger', 'verify', node.dir])).toMatchObject({ code: 0 })
    await cluster.startAll()
    const again = await cluster.connect(0)
    expect(await again.ask('add 1\n')).toBe('2\n')
  })
})
