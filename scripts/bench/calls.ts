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

const USAGE = `usage: npm run bench calls -- [--system ${BANK_NAMES.join('|')}] [--nodes 4] [--accounts 100000] [--transfers 100] [--pause MS] [--trace FILE]`
const { values } = parseOptions(USAGE, {
  args: process.argv.slice(3),
  options: {
    system: { type: 'string', default: 'node' },
    nodes: { type: 'string', default: '4' },
    accounts: { type: 'string', default: '100000' },
    transfers: { type: 'string', default: '100' },
    pause: { type: 'string', default: '0' },
    trace: { type: 'string' }
  }
})
const name = BANK_NAMES.find((each) => each === values.system) ?? refuse(`--system is one of ${BANK_NAMES.join(', ')}`)
const transfers = readCount(values.transfers, 'transfers', 1)
const pauseMs = readCount(values.pause, 'pause', 0)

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

async function transfer(user: User, count: number, restMs = 0): Promise<void> {
  for (let sent = 0; sent < count; sent++) {
    await new Promise((resolve) => {
      user.onAnswers = resolve
      user.send()
    })
    if (restMs > 0) await sleep(restMs)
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

interface Call {
  name: string
  /** What its first argument leads to, if that is a descriptor. */
  target: string
  result: number
}

function parseCalls(text: string): Call[] {
  return [...callsIn(text)].flatMap((line) => {
    const [, name = '', target = ''] = /^(\w+)\((?:\d+<([^>]*))?/.exec(line) ?? []
    if (name === '' || HOUSEKEEPING.test(name) || target === 'anon_inode:[eventfd]') return []
    return [{ name, target, result: Number(/= (\d+)$/.exec(line)?.[1] ?? 0) }]
  })
}

/** The user's socket is read once for each transfer, and a peer's socket several times. */
function findUserSocket(calls: readonly Call[]): string | undefined {
  const reads = new Map<string, number>()
  for (const { name, target, result } of calls) {
    if (name === 'read' && result > 0 && target.startsWith('socket:')) reads.set(target, (reads.get(target) ?? 0) + 1)
  }
  return [...reads].sort(([, a], [, b]) => Math.abs(a - transfers) - Math.abs(b - transfers))[0]?.[0]
}

/** The calls from the read of each request to the last write to its user before the next request. */
function selectBeforeAnswers(calls: readonly Call[]): Set<Call> {
  const socket = findUserSocket(calls)
  const before = new Set<Call>()
  let pending: Call[] = []
  for (const call of calls) {
    if (call.target === socket && call.name === 'read') pending = []
    pending.push(call)
    if (call.target === socket && call.name.startsWith('write')) for (const each of pending.splice(0)) before.add(each)
  }
  return before
}

/** Unlike the mean, this leaves out the node's periodic work and the odd second ledger. */
function describeMedian(calls: readonly Call[]): string {
  const socket = findUserSocket(calls)
  const groups: Call[][] = []
  for (const call of calls) {
    if (call.target === socket && call.name === 'read') groups.push([])
    groups.at(-1)?.push(call)
  }
  const median = groups.sort((a, b) => a.length - b.length)[groups.length >> 1] ?? []
  return `${median.length} calls, ${median.filter(isSync).length} syncs`
}

const isSync = ({ name }: Call): boolean => name.includes('sync')
const each = (count: number): string => (count / transfers).toFixed(1)

function summarize(calls: readonly Call[]): string {
  const isFileWrite = ({ name, target }: Call) =>
    /^(p?writev?\d*|copy_file_range|sendfile)$/.test(name) && target.startsWith('/')
  const bytes = calls.filter(isFileWrite).reduce((sum, { result }) => sum + result, 0)
  const syncs = calls.filter(isSync).length
  return `${each(calls.length)} calls, ${each(syncs)} syncs, and wrote ${Math.round(bytes / transfers)} bytes to files`
}

function report(text: string, ledgers: number): void {
  const calls = parseCalls(text)
  const before = selectBeforeAnswers(calls)
  const counts = new Map<string, number>()
  for (const { name } of calls) counts.set(name, (counts.get(name) ?? 0) + 1)
  const commonest = [...counts].sort(([, a], [, b]) => b - a).map(([name, count]) => `${name} ${each(count)}`)
  console.log(`${transfers} transfers in ${ledgers} ledgers. For each transfer, the first node made:`)
  console.log(summarize(calls))
  console.log(`before the answer: ${summarize([...before])}`)
  console.log(`after the answer: ${summarize(calls.filter((call) => !before.has(call)))}`)
  console.log(`the median transfer: ${describeMedian(calls)}`)
  console.log(commonest.join(', '))
  if (ledgers > 1.2 * transfers)
    console.log('Many answers took a second ledger. On a busy machine, the others take the traced node for slow.')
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
  await trace(cluster.pids()[0] as number, file, () => transfer(user, transfers, pauseMs))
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
