/** `npm run bench calls` counts what one node asks of the kernel for a transfer that has its ledger to itself. It needs strace. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtemp, readFile, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { BANK_NAMES } from '../../test/helpers/bank.js'
import { parseOptions, readCount, refuse } from '../options.js'
import { createBankCluster } from './bank/cluster.js'
import type { Cluster, User } from './rival/cluster.js'

const USAGE = `usage: npm run bench calls -- [--system ${BANK_NAMES.join('|')}] [--nodes 4] [--accounts 100000] [--transfers 100] [--trace FILE]`
const { values } = parseOptions(USAGE, {
  args: process.argv.slice(3),
  options: {
    system: { type: 'string', default: 'node' },
    nodes: { type: 'string', default: '4' },
    accounts: { type: 'string', default: '100000' },
    transfers: { type: 'string', default: '100' },
    trace: { type: 'string' }
  }
})
const name = BANK_NAMES.find((each) => each === values.system) ?? refuse(`--system is one of ${BANK_NAMES.join(', ')}`)
const transfers = readCount(values.transfers, 'transfers', 1)

/** With these, threads wait for each other and V8 manages its heap. Their number depends on the machine's load. */
const HOUSEKEEPING = /^(futex|epoll_p?wait|sched_yield|m(map|unmap|protect|advise)|brk|getpid|getrusage|rt_sig\w+)$/

async function connectWhenReady(cluster: Cluster): Promise<User> {
  for (let tries = 1; ; tries++) {
    try {
      return await cluster.connect(0)
    } catch (error) {
      if (tries === 600) throw error
      await sleep(200)
    }
  }
}

async function transfer(user: User, count: number): Promise<void> {
  for (let sent = 0; sent < count; sent++) {
    await new Promise((resolve) => {
      user.onAnswers = resolve
      user.send()
    })
  }
}

async function trace(pid: number, file: string, work: () => Promise<void>): Promise<void> {
  const strace = spawn('strace', ['-f', '-y', '-s', '24', '-o', file, '-p', String(pid)], { stdio: 'pipe' })
  const ended = once(strace, 'close')
  const [said] = await Promise.race([once(strace.stderr, 'data'), ended])
  if (!String(said).includes('attached')) throw new Error(`strace cannot trace the node: ${said}`)
  strace.stderr.resume()
  await work()
  strace.kill('SIGINT')
  await ended
}

/** Gives each call as one line. strace splits a call during which another thread makes one. */
function* callsIn(text: string): Generator<string> {
  const begun = new Map<string, string>()
  for (const [, thread = '', line = ''] of text.matchAll(/^(\d+) +([\w<].*)$/gm)) {
    if (line.endsWith('<unfinished ...>')) begun.set(thread, line)
    else yield line.startsWith('<') ? `${begun.get(thread)}${line}` : line
  }
}

function report(text: string, ledgers: number): void {
  const counts = new Map<string, number>()
  let bytes = 0
  for (const line of callsIn(text)) {
    const [, call = '', target = ''] = /^(\w+)\((?:\d+<([^>]*))?/.exec(line) ?? []
    if (call === '' || HOUSEKEEPING.test(call) || target === 'anon_inode:[eventfd]') continue
    counts.set(call, (counts.get(call) ?? 0) + 1)
    const isWrite = /^(p?writev?\d*|copy_file_range|sendfile)$/.test(call)
    if (isWrite && target.startsWith('/')) bytes += Number(/= (\d+)$/.exec(line)?.[1] ?? 0)
  }
  const each = (count: number): string => (count / transfers).toFixed(1)
  const sum = (pattern: RegExp) => [...counts].reduce((all, [call, count]) => all + (pattern.test(call) ? count : 0), 0)
  const commonest = [...counts].sort(([, a], [, b]) => b - a).map(([call, count]) => `${call} ${each(count)}`)
  console.log(`${transfers} transfers in ${ledgers} ledgers. For each transfer, the first node made:`)
  console.log(
    `${each(sum(/./))} calls, ${each(sum(/sync/))} syncs, and wrote ${Math.round(bytes / transfers)} bytes to files`
  )
  console.log(commonest.join(', '))
}

const dir = await mkdtemp(join(tmpdir(), 'hp-calls-'))
let fail: (error: Error) => void = () => {}
const failure = new Promise<never>((_, reject) => {
  fail = reject
})
const site = { dir, size: readCount(values.nodes, 'nodes', 1), fail }
const cluster = await createBankCluster(site, { name, accounts: readCount(values.accounts, 'accounts', 1), window: 1 })

async function measure(): Promise<void> {
  for (let node = 0; node < cluster.size; node++) cluster.start(node)
  const user = await connectWhenReady(cluster)
  await transfer(user, 50)
  const file = values.trace ?? join(dir, 'trace')
  const before = (await cluster.certificate()).height
  await trace(cluster.pids()[0] as number, file, () => transfer(user, transfers))
  const ledgers = (await cluster.certificate()).height - before
  await cluster.audit?.()
  report(await readFile(file, 'utf8'), ledgers)
}

try {
  await Promise.race([measure(), failure])
} finally {
  await cluster.stop()
  await rm(dir, { recursive: true, force: true })
}
