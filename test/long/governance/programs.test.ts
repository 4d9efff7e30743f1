import { existsSync, readdirSync, readFileSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { loadConfig } from '../../../src/config/index.ts'
import { ProgramStore } from '../../../src/governance/deploy/store.ts'
import { adminRequest } from '../../../src/operator/admin-api/index.ts'
import { callCli } from '../../helpers/call-cli.ts'
import { Cluster } from '../../helpers/cluster.ts'
import { HOST } from '../../helpers/ports.ts'
import { pnpmTree, type Tree, writeTree } from '../../helpers/trees.ts'
import { warningsOf } from '../../helpers/warnings.ts'

const cluster = await Cluster.start({ nodes: 1, contract: 'release.sh' })
const { dir, ports } = cluster.node(0)
const script = readFileSync(join(dir, 'bin', 'release.sh'), 'utf8')
const WAIT = ['--wait', '200']

function projectOf(name: string, tree: Tree, json: object = {}): string {
  const contractJson = JSON.stringify({ binary: 'bin/run', ...json })
  return writeTree(join(cluster.dir, name), { 'contract.json': contractJson, ...tree })
}

const runDoctor = () => adminRequest(dir, '/v1/doctor', { timeoutMs: 120_000 })

const runJoin = (name: string, ...options: string[]) =>
  callCli(['join', join(cluster.dir, name), `${HOST}:${ports.peerport}`, '--no-start', ...options])

describe('the programs of a running network', { timeout: 600_000 }, () => {
  it('are handed on with thousands of files and links, and without secrets', async () => {
    const files = Array.from({ length: 4200 }, (_, index) => [
      `bin/node_modules/p${index % 50}/${index}.js`,
      `${index}`
    ])
    writeTree(dir, { ...Object.fromEntries(files), ...pnpmTree('bin/node_modules'), 'bin/.env': 'secret' })
    expect(await runJoin('large')).toMatchObject({ code: 0, stderr: expect.stringContaining('4206 files') })
    expect(readdirSync(join(cluster.dir, 'large/bin')).sort()).toEqual(['node_modules', 'release.sh'])
    expect(readFileSync(join(cluster.dir, 'large/bin/node_modules/outer/index.js'), 'utf8')).toContain('inner')
    const { checks } = await runDoctor()
    expect(checks.find(({ name }) => name === 'program')?.found).toContain('bin/.env')
    rmSync(join(dir, 'bin/node_modules'), { recursive: true })
  })

  it('get only what each operator grants, at a deploy and at a join', async () => {
    const tree = { 'bin/run': script.replace('release=1', 'release=2'), ...pnpmTree('bin/node_modules') }
    const project = projectOf('oracle', tree, { sandboxnetwork: 'host', unsignedinputs: 'off' })
    const refused = await callCli(['deploy', dir, project, ...WAIT])
    expect(refused.stderr).toContain('this network accepts unsigned inputs')
    expect(refused.stdout).toMatch(/asks for +sandboxnetwork=host \(new\)/)
    expect([refused.code, refused.stderr]).toEqual([1, expect.stringContaining('set "sandboxnetwork": "host" in')])
    expect(existsSync(join(dir, 'hist/programs'))).toBe(false)

    expect(await callCli(['deploy', dir, project, '--deny', 'sandboxnetwork', ...WAIT])).toMatchObject({ code: 0 })
    expect(warningsOf(await adminRequest(dir, '/v1/status')).join()).toContain('asks for more than this node grants')
    expect(await runJoin('undecided')).toMatchObject({
      code: 1,
      stderr: expect.stringContaining('--grant sandboxnetwork=host')
    })
    expect(existsSync(join(cluster.dir, 'undecided'))).toBe(false)
    // For some seconds the node still lists the files that the last test has removed.
    const granting = () => runJoin('granting', '--grant', 'sandboxnetwork=host')
    await expect.poll(granting, { interval: 2000, timeout: 120_000 }).toMatchObject({ code: 0 })
    expect((await loadConfig(join(cluster.dir, 'granting'))).contract.sandbox.network).toBe('host')
  })

  it('keep their links in a backup', async () => {
    const [backup, restored] = [join(cluster.dir, 'backup'), join(cluster.dir, 'restored')]
    await cluster.waitUntilSettled()
    expect(await callCli(['backup', dir, backup, '--no-keys'])).toMatchObject({ code: 0 })
    expect(await callCli(['restore', backup, restored])).toMatchObject({ code: 0 })
    const { hash = '' } = (await adminRequest(dir, '/v1/programs')).deployments.at(-1) ?? {}
    expect(await new ProgramStore(restored).verified(hash)).not.toBeNull()
  })

  it('get a remedy that reaches all nodes when they fail', async () => {
    const broken = projectOf('broken', { 'bin/run': '#!/bin/sh\nexit 1\n' })
    expect((await callCli(['deploy', dir, broken, ...WAIT])).stderr).toContain('failed for ledger')
    // An operator who approves late must not be told of a success either.
    expect((await callCli(['deploy', dir, broken, ...WAIT])).code).toBe(1)
    // Only a program that has passed its trial stays in force while it fails.
    const project = projectOf('failing', { 'bin/run': '#!/bin/sh\n[ ! -e state/ran ] && touch state/ran\n' })
    expect((await callCli(['deploy', dir, project, ...WAIT])).code).toBe(0)
    const examine = async () => (await runDoctor()).checks.find(({ name }) => name === 'contract')
    await cluster.waitUntil('the doctor’s finding', async () => (await examine())?.state === 'problem', 180_000)
    expect((await examine())?.advice).toMatch(new RegExp(`hp-p2p deploy ${dir} [0-9a-f]{64}`))
  })

  it('do not count as deployed while their first execution hangs', async () => {
    const project = projectOf('hanging', { 'bin/run': '#!/bin/sh\nexec sleep 1000\n' })
    await callCli(['deploy', dir, project])
    await cluster.waitUntil('the deploy', async () => (await adminRequest(dir, '/v1/programs')).deployments.length > 7)
    const { code, stderr } = await callCli(['deploy', dir, project, '--wait', '1'])
    expect([code, stderr]).toEqual([1, expect.stringMatching(/on trial, and no execution.* rolls back/)])
  })
})
