/**
 * A new project's network, in which one node meets an accident. `compare` really tries each duty of that node, and holds
 * the outcomes against its status. It knows nothing of the accident, or of the codes of conditions.
 */

import { execFile } from 'node:child_process'
import { mkdir, readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { expect } from 'vitest'
import type { Duty, NodeStatus } from '../../src/operator/admin-api/index.ts'
import { callCli } from './call-cli.ts'
import { Cluster, makeTempDir } from './cluster.ts'
import { MAIN } from './node-process.ts'
import { PATIENCE_MS, waitUntil } from './wait.ts'
import { startReceiver } from './webhook-receiver.ts'

export const CONTRACT = `import { readFileSync } from 'node:fs'
import { serve } from './hp-contract.mjs'
serve((request, ledger) => {
  if (request.text === 'poison') throw new TypeError('a bug')
  if (request.text !== 'get') ledger.emit('orders', request.text)
  return readFileSync('bin/answer.txt', 'utf8')
})
`
/** Shifts the node's clock by what a file says, also while it runs. */
const CLOCK = `const Real = Date, read = () => Number(require('fs').readFileSync(__dirname + '/offset', 'utf8'))
let offset = read()
setInterval(() => { offset = read() }, 200).unref()
const now = () => Real.now() + offset
globalThis.Date = class extends Real { constructor(...a) { a.length ? super(...a) : super(now()) } static now = now }
`
/** The libraries of Standard Webhooks refuse a delivery whose timestamp is further off. */
const WEBHOOK_TOLERANCE_S = 300

export type Site = Awaited<ReturnType<typeof buildSite>>

/** The last node is the victim. Nothing runs yet. */
export async function buildSite(nodes: number, observers: number) {
  const dir = await makeTempDir()
  const project = join(dir, 'project')
  expect((await callCli(['init', project, '--template', 'node'])).code).toBe(0)
  await writeFile(join(project, 'bin/contract.mjs'), CONTRACT)
  await writeFile(join(project, 'bin/answer.txt'), 'done')
  const cluster = await Cluster.create({ nodes, observers, contract: project, config: { upnp: 'off' } })
  const node = cluster.node(nodes + observers - 1)
  const receiver = await startReceiver()
  const site = {
    dir,
    cluster,
    project,
    node,
    receiver,
    url: node.userUrl.replace('ws', 'http'),
    /** The environment of the node and of its scheduled backup. */
    env: { PATH: `${dir}/path:${process.env.PATH}` } as Record<string, string>,
    backupArgs: [join(dir, 'backups'), '--keep', '2'],
    receiverPassword: 'first',
    delivered: new Set<unknown>(),
    setClock: (offsetMs: number) => writeFile(join(dir, 'offset'), String(offsetMs)),
    /** Runs a command of the build under test. */
    async type(...args: string[]): Promise<{ isOk: boolean; printed: string }> {
      const result = await promisify(execFile)(process.execPath, [MAIN, ...args], { env: site.env }).catch(
        (error: Error & { stdout: string; stderr: string }) => error
      )
      return { isOk: !(result instanceof Error), printed: result.stdout + result.stderr }
    },
    /** Returns once the victim has ended, or has got as far as it can. */
    async start(): Promise<void> {
      node.launcher = ['env', ...Object.entries(site.env).map((entry) => entry.join('='))]
      for (const each of cluster.nodes) if (!each.isRunning) await each.start()
      const isUp = async () => !node.isRunning || (await node.status())?.sync === 'synced'
      await cluster.waitUntil('the start', isUp, 3 * PATIENCE_MS)
    },
    async restart(): Promise<void> {
      if (node.isRunning) await node.stop()
      await site.start()
    },
    async useInterpreter(name: string): Promise<void> {
      const path = join(node.dir, 'cfg/hp.cfg')
      const config = JSON.parse(await readFile(path, 'utf8'))
      await writeFile(path, JSON.stringify({ ...config, binary: '/usr/bin/env', binargs: [name, 'bin/contract.mjs'] }))
    }
  }
  receiver.respond = (response, { headers, data }) => {
    const isFresh = Math.abs(Number(headers['webhook-timestamp']) - Date.now() / 1000) < WEBHOOK_TOLERANCE_S
    const isAccepted = isFresh && headers['x-password'] === site.receiverPassword
    if (isAccepted) site.delivered.add(data)
    response.writeHead(isAccepted ? 200 : 401).end()
  }
  await mkdir(join(dir, 'path'))
  await site.setClock(0)
  await writeFile(join(dir, 'clock.cjs'), CLOCK)
  node.nodeFlags = ['--require', join(dir, 'clock.cjs')]
  return site
}

export async function addWebhook({ type, node, receiver }: Site): Promise<void> {
  const options = ['--webhook', receiver.url, '--topic', '*', '--header', 'X-Password: first']
  expect(await type('integration', 'add', node.dir, 'erp', ...options)).toMatchObject({ isOk: true })
}

const isNamed = ({ conditions }: NodeStatus, duty: Duty): boolean =>
  conditions.some(({ breaks }) => breaks.includes(duty))

async function call({ url }: Site, route: string, body: string) {
  const response = await fetch(`${url}/v1/${route}?raw=false`, { method: 'POST', body }).catch(() => null)
  return { isOk: response?.status === 200, text: (await response?.text()) ?? '' }
}

/** Makes enough calls for a verdict. */
export async function useSite(site: Site, body = 'get'): Promise<void> {
  for (let count = 0; count < 5; count++) for (const route of ['request', 'read']) await call(site, route, body)
}

export async function expectReadiness({ node }: Site, isReady: boolean): Promise<void> {
  const probe = async () => (await callCli(['health', node.dir, '--ready'])).code === 0
  await expect.poll(probe, { timeout: PATIENCE_MS, interval: 500, message: 'readiness' }).toBe(isReady)
}

let orders = 0

/** Returns the duties that have failed, and what `status` prints. */
export async function compare(site: Site): Promise<{ failed: string[]; printed: string }> {
  const { node, receiver } = site
  const order = `order ${orders++}`
  const calls = { requests: await call(site, 'request', order), reads: await call(site, 'read', 'get') }
  const works = new Map<Duty, boolean>([
    ['requests', calls.requests.isOk],
    ['reads', calls.reads.isOk]
  ])
  if (node.isRunning) works.set('backups', (await site.type('backup', node.dir, ...site.backupArgs)).isOk)
  if (!node.isRunning) return { failed: ['everything'], printed: (await site.type('status', node.dir)).printed }
  // Without an event there is nothing to deliver.
  if (calls.requests.isOk) {
    const attempts = receiver.got.length
    const isTried = () =>
      site.delivered.has(order) || receiver.got.slice(attempts).some(({ data }) => !site.delivered.has(data))
    await waitUntil('a delivery', isTried)
    works.set('webhooks', site.delivered.has(order))
  }
  const failed = [...works.keys()].filter((duty) => !works.get(duty))
  const ask = () => node.waitFor('an answer', () => true)
  const listNamed = (status: NodeStatus) => [...works.keys()].filter((duty) => isNamed(status, duty))
  const patience = {
    timeout: PATIENCE_MS / 2,
    interval: 500,
    message: `status must name what fails: ${JSON.stringify(calls)}`
  }
  await expect.poll(async () => listNamed(await ask()), patience).toEqual(failed)

  const { conditions = [] } = await ask()
  for (const { isOk, text } of Object.values(calls)) {
    // The program's own error names no condition, and a read that is refused as cut off gives that reason itself.
    if (!isOk && !/contract_error|"read_unavailable".*is cut off/.test(text))
      expect(
        conditions.map(({ code }) => code),
        text
      ).toContain(JSON.parse(text).condition?.code)
    expect(text).not.toContain(node.dir)
  }
  if (calls.requests.isOk && calls.reads.isOk) await expectReadiness(site, true)
  const { printed } = await site.type('status', node.dir)
  if (process.env.HP_DEBUG) console.log(printed, calls)
  return { failed, printed }
}
