import { existsSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import type { UnlView } from '../../../src/operator/admin-api/index.ts'
import { callCli, callJson } from '../../helpers/call-cli.ts'
import { checkOneChain } from '../../helpers/chain.ts'
import { Cluster } from '../../helpers/cluster.ts'
import { onFreePorts } from '../../helpers/node-dir.ts'
import { NodeProcess } from '../../helpers/node-process.ts'

const WAIT = ['--wait', '120']

// The network begins as `new` makes it: with one validator.
const cluster = await Cluster.start({
  nodes: 1,
  contract: 'release.sh',
  config: { reads: 'on', readtimeout: 60_000 }
})
const first = cluster.node(0)
const original = readFileSync(join(first.dir, 'bin', 'release.sh'), 'utf8')

async function succeed(...args: string[]): Promise<string> {
  const { code, stdout, stderr } = await callCli(args)
  expect(code, stderr).toBe(0)
  return stdout
}

async function fail(...args: string[]): Promise<string> {
  const { code, stderr } = await callCli(args)
  expect(code).not.toBe(0)
  return stderr
}

async function joinWith(name: string, invitation: string): Promise<NodeProcess> {
  const dir = join(cluster.dir, name)
  await succeed('join', dir, invitation, '--no-start')
  const node = await onFreePorts(dir)
  cluster.nodes.push(node)
  return node
}

/** Makes a program that has another command than the original, and reads a second file of its bin/. */
function writeRelease(release: number): string {
  const folder = join(cluster.dir, `release-${release}`)
  mkdirSync(join(folder, 'data'), { recursive: true })
  const stateless = original.replace('| tee -a state/answers', '')
  writeFileSync(join(folder, 'main.sh'), stateless.replace('release=1', 'read -r release <bin/data/number'))
  writeFileSync(join(folder, 'data', 'number'), `${release}\n`)
  return folder
}

async function ask(index: number, line: string): Promise<string> {
  const user = await cluster.connect(index)
  return await user.ask(`${line}\n`).finally(() => user.close())
}

const read = () => succeed('client', first.userUrl, '--read', 'r', '--timeout', '60')
const validators = async () => (await callJson<UnlView>(['unl', 'ls', first.dir])).validators.length
const twoDirs = () => [first.dir, cluster.node(1).dir]

describe('a network that grows by invitations and changes its program', { timeout: 300_000 }, () => {
  it('admits the holder of an invitation, once, and only when it runs', async () => {
    const invitation = (await succeed('invite', first.dir)).trim()
    // A taken port must leave both the invitation and the directory's name free.
    const ports = ['--peerport', '0', '--pubport', String(first.ports.pubport)]
    expect(await fail('join', join(cluster.dir, 'second'), invitation, ...ports)).toContain(
      'with --pubport <free port>'
    )
    const second = await joinWith('second', invitation)
    const other = join(cluster.dir, 'other')
    expect(await fail('join', other, invitation, '--no-start')).toMatch(/another node has used it/)
    expect(existsSync(other)).toBe(false)
    expect(await ask(0, 'a')).toBe('1 a\n')
    expect(await validators()).toBe(1)
    await second.start()
    await second.waitFor('its admission', ({ role }) => role === 'validator')
  })

  it('runs a folder once a quorum has approved its hash', async () => {
    const second = cluster.node(1)
    const args = ['deploy', first.dir, writeRelease(2), '--binary', 'bash', '--binargs', 'main.sh']
    const { hash, changes } = await callJson<{ hash: string; changes: unknown }>([...args, '--dry-run'])
    expect(changes).toEqual([
      { kind: 'added', path: 'bin/data/number' },
      { kind: 'added', path: 'bin/main.sh' },
      { kind: 'removed', path: 'bin/release.sh' }
    ])
    expect(await fail('deploy', second.dir, hash)).toMatch(/no peer hands over program/)
    expect(await fail(...args.with(4, 'no-such-shell'))).toMatch(/no-such-shell, which this node cannot run/)
    expect(await succeed(...args)).toContain(`approve it with: hp-p2p deploy <dir> ${hash}`)
    expect(await ask(1, 'b')).toBe('1 b\n')
    await cluster.waitUntil('the pending program', async () =>
      (await succeed('deploy', second.dir, '--list')).includes(hash)
    )
    await succeed('deploy', second.dir, hash.slice(0, 16), ...WAIT)
    expect(await ask(0, 'c')).toBe('2 c\n')
    expect(await read()).toBe('2 r\n')
  })

  it('gives the program to a node that joins, and admits that node only with the consent of a quorum', async () => {
    const third = await joinWith('third', (await succeed('invite', first.dir)).trim())
    await third.start()
    await cluster.node(1).waitFor('the inviter’s approval', ({ pendingChanges }) => pendingChanges.length > 0, 120_000)
    expect(await ask(2, 'd')).toBe('2 d\n')
    expect(await validators()).toBe(2)
    await third.kill()
  })

  it('reports a program that fails, and goes back', async () => {
    const broken = join(cluster.dir, 'broken')
    writeFileSync(broken, '#!/bin/sh\nexit 3\n', { mode: 0o755 })
    expect(await fail('deploy', ...twoDirs(), broken, ...WAIT)).toMatch(/undone, because it failed for ledger .*3/)
    expect(await ask(0, 'e')).toBe('2 e\n')
    await succeed('deploy', ...twoDirs(), writeRelease(3), ...WAIT)
    expect(await ask(0, 'f')).toBe('3 f\n')
    expect(await read()).toBe('3 r\n')
  })

  it('brings back a node that died with half a bin/ and has missed three deploys', async () => {
    const third = cluster.node(2)
    rmSync(join(third.dir, 'bin', 'main.sh'))
    await third.start()
    // The node is proposed only while it is in sync, which a starved machine may interrupt.
    const bare = ['unl', 'add', cluster.node(1).dir]
    await cluster.waitUntil('its proposal', async () => (await callCli(bare)).stderr.includes(third.publicKey), 180_000)
    expect(await validators()).toBe(2)
    const add = [...bare, third.publicKey, ...WAIT]
    await cluster.waitUntil('its admission', async () => (await callCli(add)).code === 0, 180_000)
    expect(await ask(2, 'g')).toBe('3 g\n')
    expect(await validators()).toBe(3)
  })

  it('keeps all programs in a backup, and goes back to the original', async () => {
    const [backup, restored] = [join(cluster.dir, 'backup'), join(cluster.dir, 'restored')]
    await cluster.waitUntilSettled()
    await succeed('backup', first.dir, backup, '--no-keys')
    await succeed('deploy', ...twoDirs(), cluster.node(2).dir, 'original', ...WAIT)
    expect(await ask(2, 'h')).toBe('1 h\n')
    await cluster.stopAll()
    for (const node of cluster.nodes) {
      expect(readdirSync(join(node.dir, 'bin'))).toEqual(['release.sh'])
      expect(node.warnings().filter(({ msg }) => /not the agreed one|is void/.test(msg))).toEqual([])
    }
    await checkOneChain(cluster.nodes, { isStateSettled: false })

    await succeed('restore', backup, restored)
    expect(readdirSync(join(restored, 'bin'))).toEqual(['release.sh'])
    const alone = new NodeProcess(restored, '', first.userUrl, first.ports)
    cluster.nodes.push(alone)
    await alone.start()
    await alone.waitFor('an execution without peers', ({ lastExecution }) => lastExecution?.status === 'ok')
    expect(readFileSync(join(restored, 'bin', 'data', 'number'), 'utf8')).toBe('3\n')
  })
})
