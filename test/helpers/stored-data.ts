/**
 * The way forward for a network that any release has stored. It never asks the old program, which a node must still
 * execute, but through which it need not serve users.
 */
import { existsSync } from 'node:fs'
import { cp, readdir, readFile, rm, writeFile } from 'node:fs/promises'
import { basename, join } from 'node:path'
import { expect } from 'vitest'
import { WIRE, wireOf } from '../../src/base/model/wire.ts'
import { STORAGE_FORMAT } from '../../src/base/util/storage-format.ts'
import { adminRequest, type VerifyResult } from '../../src/operator/admin-api/index.ts'
import { callCli, callJson } from './call-cli.ts'
import { onCleanup } from './cleanup.ts'
import { makeTempDir } from './cluster.ts'
import { confirmHolds } from './confirm-holds.ts'
import { type RunningNetwork, startDevnet } from './release.ts'
import { listSetAside } from './set-aside.ts'
import { waitUntil } from './wait.ts'

/** What a deploy has added to the project's own files in `bin/`. */
const ADDED_BY_DEPLOY = [
  'hp-adapter.mjs',
  'hp-first-data',
  'hp-gate',
  'hp-private-events',
  'hp-public',
  'hp-public-events'
]
const LIBRARIES = ['hp-contract.mjs', 'hp_contract.py']

const listNodes = async (network: string): Promise<string[]> =>
  (await readdir(network)).filter((name) => /^node\d$/.test(name)).map((name) => join(network, name))

/** Recreates the project of a stored node from its `bin/`, since most samples do not include it. */
export async function recoverProject(node: string, manifest: object): Promise<string> {
  const project = join(await makeTempDir(), 'project')
  const filter = (path: string) => !ADDED_BY_DEPLOY.includes(basename(path))
  await cp(join(node, 'bin'), join(project, 'bin'), { recursive: true, filter })
  await writeFile(join(project, 'contract.json'), JSON.stringify(manifest))
  return project
}

/** Starts the network, and waits until it follows today's rules. */
export async function startStored(network: string): Promise<RunningNetwork> {
  const running = await startDevnet(['--dir', network], onCleanup)
  for (const node of await listNodes(network)) {
    const readWire = async () => wireOf((await adminRequest(node, '/v1/config')).agreed)
    await waitUntil('the newest wire version', async () => (await readWire()) === WIRE.newest)
  }
  return running
}

/** Runs the commands for a stopped node. They get a copy, so that the node's own start still finds the stored files. */
export async function expectCommandsToWork(stored: string): Promise<void> {
  const dir = await makeTempDir()
  const [node, restored] = [join(dir, 'node'), join(dir, 'restored')]
  const [backup, ledgers] = [join(dir, 'node.hpb'), join(dir, 'ledgers.hpl')]
  await cp(stored, node, { recursive: true, verbatimSymlinks: true, preserveTimestamps: true })
  const { ok, checked } = await callJson<VerifyResult>(['ledger', 'verify', node])
  expect(ok).toBe(true)
  expect(await callJson(['replay', node])).toMatchObject({ ok: true, findings: [] })
  await callJson(['ledger', 'export', node, ledgers])
  expect(await callCli(['ledger', 'verify', ledgers])).toMatchObject({ code: 0 })
  await callJson(['backup', node, backup])
  await callJson(['restore', backup, restored, '--replay'])
  expect(await callJson(['ledger', 'verify', restored])).toMatchObject({ ok: true, checked })
  expect(await callJson(['state', 'hash', restored])).toMatchObject({ isIntact: true })
  expect(await callJson(['query', backup, '--paths'])).toEqual(await callJson(['query', node, '--paths']))
}

/** Replaces the only node of a network with a backup, including the ledgers beyond the backup's state. */
export async function restoreLoneNode(backup: string, node: string): Promise<void> {
  await rm(node, { recursive: true })
  await confirmHolds(await callJson(['restore', backup, node, '--replay']))
  await callJson(['forget-votes', node, '--force'])
}

/** Takes the changelog's steps, by which a Python project also leaves the system's Python. */
export async function renewLibraries(project: string): Promise<void> {
  const path = join(project, 'contract.json')
  const { binargs, ...rest } = JSON.parse(await readFile(path, 'utf8'))
  if (rest.binary === '/usr/bin/env' && binargs[0] === 'python3') {
    await writeFile(path, JSON.stringify({ ...rest, binary: 'python3', binargs: binargs.slice(1) }))
    await writeFile(join(project, '.python-version'), '3.15')
  }
  await callJson(['init', project, '--libraries'])
}

/** Gives the project today's library or adapter, and deploys it. */
export async function deployRenewed(network: string, project: string): Promise<void> {
  if (LIBRARIES.some((name) => existsSync(join(project, 'bin', name)))) await renewLibraries(project)
  const { code, stderr } = await callCli([
    'deploy',
    ...(await listNodes(network)),
    project,
    '--accept-defaults',
    '--wait',
    '200'
  ])
  expect(code, stderr).toBe(0)
}

/** Takes the whole way forward, and returns the running network. */
export async function carryOver(network: string, project: string): Promise<RunningNetwork> {
  await expectCommandsToWork(join(network, 'node1'))
  const running = await startStored(network)
  await deployRenewed(network, project)
  return running
}

/** The stopped nodes have intact ledgers in today's format, and have set nothing new aside. */
export async function expectSound(network: string, setAside: string[] = []): Promise<void> {
  for (const node of await listNodes(network)) {
    expect(await callCli(['ledger', 'verify', node])).toMatchObject({ code: 0, stderr: '' })
    expect(listSetAside(join(node, 'hist'))).toEqual(setAside)
    expect(await readFile(join(node, 'hist', 'format'), 'utf8')).toBe(`${STORAGE_FORMAT}\n`)
  }
}
