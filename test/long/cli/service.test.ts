import { once } from 'node:events'
import { existsSync } from 'node:fs'
import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { WebSocket } from 'ws'
import { errorCodeOf } from '../../../src/base/util/thrown.ts'
import { Cluster } from '../../helpers/cluster.ts'

/** A process and all that it has started, as /proc has them. */
async function treeOf(pid: number): Promise<number[]> {
  const children = await readFile(`/proc/${pid}/task/${pid}/children`, 'utf8').catch(() => '')
  const trees = await Promise.all(children.split(' ').filter(Boolean).map(Number).map(treeOf))
  return [pid, ...trees.flat()]
}

/** A child may have ended with its parent before its own signal is sent. */
function terminate(pid: number): void {
  try {
    process.kill(pid, 'SIGTERM')
  } catch (error) {
    if (errorCodeOf(error) !== 'ESRCH') throw error
  }
}

describe('a node that is stopped as services are, its contract with it', () => {
  it('executes again what was cut off', async () => {
    const cluster = await Cluster.start({ contract: 'slow.sh', nodes: 1, config: { roundtime: 500 } })
    const node = cluster.node(0)
    const user = await cluster.connect(0)
    user.send('a\n')
    await cluster.waitUntil('the contract to run', () => existsSync(join(node.dir, 'state', 'begun')))
    // It does not answer when the node says goodbye, which then waits for it.
    const silent = new WebSocket(node.userUrl, { rejectUnauthorized: false })
    silent.on('error', () => {})
    await once(silent, 'open')
    silent.pause()
    for (const pid of await treeOf(node.pid)) terminate(pid)
    expect(await node.exited).toBe('exit code 0')
    silent.terminate()
    await cluster.startAll()
    await cluster.waitUntil('the execution', () => existsSync(join(node.dir, 'state', 'answers')))
    await cluster.stopAll()
  })
})
