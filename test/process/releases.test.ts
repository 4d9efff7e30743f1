import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { cp, readFile, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import type { LedgerSummary, NodeStatus } from '../../src/admin/index.js'
import { fillIn, readPlace, sendRequest } from '../helpers/admin-questions.js'
import { callCli, callJson } from '../helpers/call-cli.js'
import { runCli, runJson } from '../helpers/cli.js'
import { makeTempDir, onCleanup } from '../helpers/cluster.js'
import { MAIN } from '../helpers/node-process.js'
import { findFreeRow } from '../helpers/ports.js'
import { listReleases, readReleaseSurface, unpackRelease } from '../helpers/release.js'
import { findMissing } from '../helpers/surface.js'
import { User } from '../helpers/user.js'
import { waitUntil } from '../helpers/wait.js'

/** What the sample network of each release holds. */
const LAST_LEDGER = 52
const COUNTER = '36'

interface RunningNetwork {
  userUrls: string[]
  stop(): Promise<void>
}

/** Runs `devnet --dir` until all nodes take inputs. */
async function startNetwork(dir: string): Promise<RunningNetwork> {
  const port = await findFreeRow(33)
  const child = spawn(process.execPath, [MAIN, 'devnet', '--dir', dir, '--base-port', String(port), '--json'], {
    stdio: ['ignore', 'pipe', 'inherit']
  })
  const ended = once(child, 'exit')
  const stop = async (): Promise<void> => {
    child.kill('SIGTERM')
    await ended
  }
  onCleanup(stop)
  let said = ''
  for await (const chunk of child.stdout.iterator({ destroyOnReturn: false })) {
    said += chunk
    if (said.endsWith('\n}\n')) break
  }
  const { nodes } = JSON.parse(said) as { nodes: { userUrl: string }[] }
  return { userUrls: nodes.map(({ userUrl }) => userUrl), stop }
}

/** Asks the counter by way of each node. */
async function readCounters({ userUrls }: RunningNetwork): Promise<string[]> {
  const ask = async (url: string): Promise<string> => {
    const user = await User.connect([url])
    return (await user.ask('get\n').finally(() => user.close())).trim()
  }
  return await Promise.all(userUrls.map(ask))
}

describe.each(listReleases())('what release %s has stored', (name) => {
  it('is a network that goes on, and answers its operators as before', async () => {
    const base = await makeTempDir()
    await unpackRelease(name, base)
    const dir = join(base, 'network')
    const node = join(dir, 'node1')
    const [last] = await callJson<LedgerSummary[]>(['ledger', 'ls', node, '--count', '1'])
    expect(last?.seq).toBe(LAST_LEDGER)
    const network = await startNetwork(dir)
    expect(await readCounters(network)).toEqual(Array(4).fill(COUNTER))
    const [next] = await callJson<LedgerSummary[]>(['ledger', 'ls', node, '--from', String(LAST_LEDGER + 1)])
    expect(next).toMatchObject({ seq: LAST_LEDGER + 1, prevHash: last?.hash })

    // Some answers describe agreed outputs, which come with the ledger after the last input.
    const { seq } = await callJson<NodeStatus>(['status', node])
    await waitUntil('the next ledger', async () => (await callJson<NodeStatus>(['status', node])).seq > seq)
    const place = await readPlace(dir, base)
    const faults: string[] = []
    for (const { shape, ...question } of readReleaseSurface(name).answers) {
      const answer = await sendRequest(node, fillIn(question, place))
      faults.push(...findMissing(shape, answer, `${question.method} ${question.path}`))
    }
    expect(faults).toEqual([])
    await network.stop()
    for (const each of ['node1', 'node2', 'node3', 'node4']) {
      expect(await callCli(['ledger', 'verify', join(dir, each)])).toMatchObject({ code: 0, stderr: '' })
    }
  })

  it('is a backup of a node, which takes its place in the network again', async () => {
    const base = await makeTempDir()
    await unpackRelease(name, base)
    const dir = join(base, 'network')
    const node = join(dir, 'node2')
    const config = await readFile(join(node, 'cfg', 'hp.cfg'), 'utf8')
    await rm(node, { recursive: true })
    expect(await callCli(['restore', join(base, 'node2.hpb'), node])).toMatchObject({ code: 0 })
    expect(await readFile(join(node, 'cfg', 'hp.cfg'), 'utf8')).toBe(config)
    const network = await startNetwork(dir)
    await waitUntil('the restored node has every ledger', async () => {
      const { sync, seq } = await callJson<NodeStatus>(['status', node])
      return sync === 'synced' && seq > LAST_LEDGER
    })
    expect(await readCounters(network)).toEqual(Array(4).fill(COUNTER))
    await network.stop()
  })

  it('is an export, which a directory without ledgers takes', async () => {
    const base = await makeTempDir()
    await unpackRelease(name, base)
    const file = join(base, 'ledgers.hpl')
    expect(await runCli(['ledger', 'verify', file])).toMatchObject({ code: 0 })
    const node = join(base, 'empty')
    await cp(join(base, 'network', 'node3'), node, { recursive: true })
    await rm(join(node, 'hist'), { recursive: true })
    expect(await runJson(['ledger', 'import', node, file])).toMatchObject({ first: 1, last: 45, added: 45, tip: 45 })
    expect(await callCli(['ledger', 'verify', node])).toMatchObject({ code: 0, stderr: '' })
  })
})
