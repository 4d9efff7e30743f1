/** `npm run bench store [-- --accounts 1000000 --bank node]`: what a large state costs a node in disk, at a restart and at a join. */
import { execFileSync } from 'node:child_process'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { NodeProcess } from '../../dist/cli/devnet/node-process.js'
import { adminRequest } from '../../dist/operator/admin-api/index.js'
import { BANK_NAMES } from '../../test/helpers/bank.ts'
import { runCli, runJson } from '../../test/helpers/cli.ts'
import { waitUntil } from '../../test/helpers/wait.ts'
import { parseOptions, readCount, refuse } from '../options.ts'
import { createBankCluster } from './bank/cluster.ts'
import { Loads } from './rival/loads.ts'

const USAGE = `usage: npm run bench store -- [--accounts 1000000] [--bank ${BANK_NAMES.join('|')}]`
const { values } = parseOptions(USAGE, {
  args: process.argv.slice(3),
  options: { accounts: { type: 'string', default: '1000000' }, bank: { type: 'string', default: 'node' } }
})
const name = BANK_NAMES.find((each) => each === values.bank) ?? refuse(USAGE)
const accounts = readCount(values.accounts, 'accounts', 1)

async function secondsOf(work: () => Promise<unknown>): Promise<string> {
  const startMs = performance.now()
  await work()
  return `${((performance.now() - startMs) / 1000).toFixed(1)} s`
}

async function waitUntilSynced(node: string, seq: number): Promise<void> {
  const isSynced = async () => {
    const status = await adminRequest(node, '/v1/status').catch(() => null)
    return status?.sync === 'synced' && status.seq >= seq
  }
  await waitUntil(`${node} is synced`, isSynced, { timeoutMs: 600_000 })
}

const dir = await mkdtemp(join(tmpdir(), 'hp-p2p-store-'))
const ending = new AbortController()
const site = { dir, size: 4, fail: (error: Error) => ending.abort(error) }
const cluster = await createBankCluster(site, { name, accounts, window: 64 })
const [first, last, newcomer] = ['network/node1', 'network/node4', 'newcomer'].map((path) => join(dir, path)) as [
  string,
  string,
  string
]
let joined: NodeProcess | undefined
try {
  const loads = new Loads(cluster, ending.signal)
  await loads.start()
  const crowd = await cluster.connectCrowd(50)
  await loads.saturate(crowd, 1000, 5000)
  for (const user of crowd) user.close()
  const read = async () => {
    const reader = await cluster.connectReader?.()
    await new Promise((onAnswers) => Object.assign(reader ?? refuse('no reads'), { onAnswers }).send())
  }
  console.log(`${accounts} accounts; the first read: ${await secondsOf(read)}`)
  const kib = Number.parseInt(execFileSync('du', ['-sk', first], { encoding: 'utf8' }), 10)
  console.log(`a node's directory, with a replica for reads: ${Math.round((kib * 1024) / 1e6)} MB`)

  const { seq } = await adminRequest(first, '/v1/status')
  await cluster.kill(3)
  const restart = async () => {
    cluster.start(3)
    await waitUntilSynced(last, seq)
  }
  console.log(`a killed node is synced again: ${await secondsOf(restart)}`)

  const { multiaddrs } = await adminRequest(first, '/v1/id')
  const invite = ['invite', first, '--observer', '--address', multiaddrs[0] as string]
  const { invitation } = await runJson<{ invitation: string }>(invite)
  const joinAndRun = async () => {
    const ports = ['--peerport', '0', '--pubport', '0', '--hpport', '0']
    const { code, stderr } = await runCli(['join', newcomer, invitation, '--no-start', ...ports], 600_000)
    if (code !== 0) throw new Error(stderr)
    joined = new NodeProcess(newcomer)
    await waitUntilSynced(newcomer, seq)
  }
  console.log(`a new node has joined and is synced: ${await secondsOf(joinAndRun)}`)
  ending.signal.throwIfAborted()
} finally {
  ending.abort()
  await joined?.stop()
  await cluster.stop()
  await rm(dir, { recursive: true, force: true })
}
