import { spawn } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { readdirSync } from 'node:fs'
import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { callCli, callJson } from '../../helpers/call-cli.ts'
import { checkOneChain } from '../../helpers/chain.ts'
import { onCleanup } from '../../helpers/cleanup.ts'
import { runCli } from '../../helpers/cli.ts'
import { Cluster } from '../../helpers/cluster.ts'
import { addressOf, joinBy } from '../../helpers/join.ts'
import { MAIN, type NodeProcess } from '../../helpers/node-process.ts'
import { findFreePort, HOST } from '../../helpers/ports.ts'
import { waitUntil } from '../../helpers/wait.ts'

async function networkOf(node: NodeProcess): Promise<string> {
  return (await callJson<{ fullNetworkId: string }>(['id', node.dir])).fullNetworkId
}

describe('hp-p2p join', () => {
  it('makes a node from one multiaddr: contract, ledgers, state; it follows and serves users', async () => {
    const cluster = await Cluster.start({ nodes: 2, contract: 'counter' })
    const user = await cluster.connect(0)
    expect(await user.ask('add 5\n')).toBe('5\n')
    const node = await joinBy(cluster, 'joined', ['--network', await networkOf(cluster.node(0))])
    expect(readdirSync(join(node.dir, 'bin'))).toEqual(readdirSync(join(cluster.node(0).dir, 'bin')))
    await node.start()
    await cluster.waitUntilReady()
    expect(await node.waitFor('an answer', () => true)).toMatchObject({ role: 'observer' })
    const listener = await cluster.connect(2, { as: user })
    expect(await user.ask('add 2\n')).toBe('7\n')
    await listener.waitForText('7\n')
    await cluster.waitUntilSettled()
    await cluster.stopAll()
    const chain = await checkOneChain(cluster.nodes)
    expect(chain.state.get('counter')).toBe('7\n')
    // It remembers whom it met: a start needs no peer that is still where it was.
    expect(node.faults().filter(({ msg }) => !/not in unl|sandbox/.test(msg))).toEqual([])
  })

  it('starts from a proven ledger when the older ones are gone, and becomes a validator', async () => {
    const config = { history: 16 }
    const cluster = await Cluster.start({ nodes: 1, contract: 'counter', config })
    const first = cluster.node(0)
    const user = await cluster.connect(0)
    expect(await user.ask('add 5\n')).toBe('5\n')
    await cluster.closeLedgers(240, user, 'get\n')
    await waitUntil('pruning', async () => (await callCli(['ledger', 'show', first.dir, '1'])).code !== 0)
    const node = await joinBy(cluster, 'joined', ['--history', '70'])
    await node.start()
    await cluster.waitUntilReady()
    // It is refused as long as the node lags behind.
    const add = ['unl', 'add', first.dir, node.publicKey, '--wait', '60']
    let said = ''
    const isAdded = async (): Promise<boolean> => {
      const { code, stderr, stdout } = await runCli(add)
      said = stderr + stdout
      return code === 0
    }
    await waitUntil('the new validator', isAdded, { describe: async () => `${said}\n${await cluster.describe()}` })
    await node.waitFor('its role', ({ role }) => role === 'validator')
    expect(await user.ask('add 2\n')).toBe('7\n')
    const other = await cluster.connect(1)
    expect(await other.ask('add 1\n')).toBe('8\n')
    await cluster.waitUntilSettled()
    await cluster.stopAll()
    for (const { dir } of cluster.nodes) expect(await callCli(['ledger', 'verify', dir])).toMatchObject({ code: 0 })
  })

  it('refuses another network than the one named, a node that is none, a directory that is there', async () => {
    const cluster = await Cluster.start({ nodes: 1, contract: 'counter' })
    const address = await addressOf(cluster.node(0))
    const dir = join(cluster.dir, 'joined')
    const other = await callCli([
      'join',
      dir,
      address,
      '--no-start',
      '--network',
      `${'0'.repeat(64)}-0-1-${'0'.repeat(24)}`
    ])
    expect(other).toMatchObject({ code: 1, stderr: expect.stringMatching(/belongs to network .*, not to 0000/) })
    const nobody = `${HOST}:${await findFreePort()}`
    const none = await runCli(['join', dir, nobody, '--no-start'])
    expect(none).toMatchObject({ code: 3, stderr: expect.stringMatching(/cannot reach a node at .*your own machine/) })
    const there = await callCli(['join', cluster.node(0).dir, address, '--no-start'])
    expect(there).toMatchObject({
      code: 1,
      stderr: expect.stringMatching(/is already a node, .* `hp-p2p run .*` runs it/)
    })
    const wrong = await callCli(['join', dir, 'http://example', '--no-start'])
    expect(wrong).toMatchObject({ code: 2, stderr: expect.stringMatching(/is not a node address: .*hp-p2p id/) })
    const unusable = await callCli(['join', dir, '/ip4/127.0.0.1/udp/1', '--no-start'])
    expect(unusable).toMatchObject({ code: 1, stderr: expect.stringMatching(/not a valid peer address/) })
    // Nothing is left behind.
    expect(readdirSync(cluster.dir).filter((name) => name.includes('join'))).toEqual([])
  })

  it('serves no users from ledgers that do not lead to the validators of the id', async () => {
    // With a longer round time, the founder would close ledgers for the joining nodes.
    const cluster = await Cluster.create({ nodes: 1, contract: 'counter', config: { roundtime: 10_000 } })
    const founder = cluster.node(0)
    await founder.start()
    await founder.waitFor('its status', () => true)
    const user = await cluster.connect(0)
    // Both ids are from a later ledger than the founder offers.
    const head = `${(await networkOf(founder)).slice(0, 64)}-${(await cluster.newestSeq()) + 30}-1`
    const honest = await joinBy(cluster, 'honest', ['--network', `${head}-${founder.publicKey.slice(0, 24)}`])
    const misled = await joinBy(cluster, 'misled', ['--network', `${head}-${'ab'.repeat(12)}`])
    const infoOf = ({ userUrl }: NodeProcess) => fetch(`${userUrl.replace('ws', 'http')}/v1/info`)
    for (const node of [honest, misled]) {
      await node.start()
      await node.waitFor('its status', () => true)
      await expect(infoOf(node)).rejects.toThrow()
    }
    for (let count = 0; count < 32; count++) await user.ask('add 1\n')
    expect(await misled.exited).toBe('exit code 1')
    await misled.start()
    expect([await misled.exited, misled.tail(3)]).toEqual(['exit code 1', expect.stringContaining('other validators')])
    await waitUntil('its port', async () => (await infoOf(honest).catch(() => null))?.ok === true)
    expect(await (await cluster.connect(1)).ask('add 1\n')).toBe('33\n')
  })

  it('makes one node when it is called twice for one directory', async () => {
    const cluster = await Cluster.create({ nodes: 1, contract: 'counter' })
    const first = cluster.node(0)
    // This file is fetched in many pieces.
    await writeFile(join(first.dir, 'bin', 'data'), randomBytes(40_000_000))
    await cluster.startAll()
    const dir = join(cluster.dir, 'joined')
    const address = await addressOf(first)
    const before = readdirSync(cluster.dir)
    // The frozen node keeps the first command waiting until the second command has ended.
    process.kill(first.pid, 'SIGSTOP')
    const join1 = runCli(['join', dir, address, '--no-start'])
    await waitUntil('the first one to fetch', () => readdirSync(cluster.dir).length > before.length)
    const join2 = runCli(['join', dir, address, '--no-start']).finally(() => process.kill(first.pid, 'SIGCONT'))
    const results = await Promise.all([join1, join2])
    expect(results.map(({ code }) => code)).toEqual([0, 1])
    expect(results[1]?.stderr).toContain('another command is using')
    expect(results[0]?.stdout).toContain((await callJson<{ publicKey: string }>(['id', dir])).publicKey)
    expect(readdirSync(join(dir, 'bin'))).toEqual(readdirSync(join(first.dir, 'bin')))
    expect(readdirSync(cluster.dir).sort()).toEqual([...before, 'joined'].sort())
  })

  it('runs the node that it made, and says how it becomes a validator', async () => {
    const cluster = await Cluster.start({ nodes: 1, contract: 'counter' })
    const dir = join(cluster.dir, 'joined')
    const ports = ['--peerport', String(await findFreePort()), '--pubport', String(await findFreePort())]
    const child = spawn(process.execPath, [MAIN, 'join', dir, await addressOf(cluster.node(0)), ...ports])
    onCleanup(async () => void child.kill('SIGKILL'))
    let said = ''
    for (const stream of [child.stdout, child.stderr]) stream.on('data', (chunk: Buffer) => (said += chunk.toString()))
    const exited = new Promise<number | null>((resolve) => child.once('exit', resolve))
    await waitUntil('what to do next', () => /hp-p2p unl add/.test(said), { describe: () => said })
    const { fullNetworkId } = await callJson<{ fullNetworkId: string }>(['id', cluster.node(0).dir])
    expect(said).toContain(`The network's id is ${fullNetworkId}\n`)
    child.kill('SIGTERM')
    expect(await exited).toBe(0)
  })
})
