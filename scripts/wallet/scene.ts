/**
 * Orders payments from a wallet on four validators, 25 ms apart, while an observer records the party line. The fourth
 * validator is down, the third stalls, and the first two restart. The long stalls and the restarts begin while the
 * validators are signing, and the stalls outlast the timeout of `collect`. An auditor then replays it all.
 */
import { fork } from 'node:child_process'
import { once, setMaxListeners } from 'node:events'
import { mkdir, readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { createKeyPair } from '../../dist/base/crypto/index.js'
import { HotPocketClient } from '../../dist/client/node.js'
import { loadConfig } from '../../dist/config/index.js'
import { adminRequest } from '../../dist/operator/admin-api/index.js'
import { createDevnet } from '../bench/rival/hp.ts'
import { audit, BACKUP, EXPORT, runCommand } from './audit.ts'
import { type Heard, judge, valuesIn } from './check.ts'
import type { Wallet } from './wallet.ts'

const VALIDATORS = 4
const [STALLING, DOWN] = [2, 3]
const BURST = 100
const DELAY_MS = 25
const SHORT_STALLS_MS = [300, 1900, 900]
const LONG_STALL_MS = 12_000
/** A run that makes no progress for this long has failed. It is less than the pause of a job that was stopped. */
const PATIENCE_MS = 300_000
const packageDir = fileURLToPath(new URL('../..', import.meta.url))

export interface SceneOptions {
  wallet: Wallet
  payments: number
  /** An empty folder. It gets the project, the nodes, the recording party-line.jsonl, and the auditor's files. */
  dir: string
  signal: AbortSignal
  log(line: string): void
}

export async function runScene({ wallet, payments, dir, signal, log }: SceneOptions) {
  const ending = new AbortController()
  const ended = AbortSignal.any([signal, ending.signal])
  setMaxListeners(0, ended)
  const fail = (error: Error): void => ending.abort(error)
  const wait = (ms: number) => delay(ms, undefined, { signal: ended })
  const counts = { retries: 0, stalls: 0, restarts: 0 }
  const events: unknown[] = []
  let progressMs = performance.now()
  const progress = (): void => {
    progressMs = performance.now()
  }
  const isStuck = () => performance.now() - progressMs > PATIENCE_MS
  async function retry<Value>(attempt: () => Promise<Value>): Promise<Value> {
    for (; ; await wait(500)) {
      try {
        return await attempt()
      } catch (error) {
        if (isStuck()) throw error
      }
    }
  }

  const keyPair = createKeyPair()
  const project = join(dir, 'project')
  const recording = join(dir, 'party-line.jsonl')
  await mkdir(project)
  await wallet.makeProject(project, keyPair.publicKey)
  const site = { dir, size: VALIDATORS + 1, observers: 1, delayMs: DELAY_MS, ended, fail }
  const dirOf = (node: number) => join(dir, `network/node${node + 1}`)
  const cleanups: (() => unknown)[] = []

  async function play() {
    const network = await createDevnet(site, { packageDir, contract: project, sandbox: 'on' })
    cleanups.push(async () => {
      for (const pid of network.pids()) process.kill(pid, 'SIGCONT')
      await network.stop()
    })
    const nodes = Array.from({ length: VALIDATORS }, (_, node) => node)
    const keyOf = async (node: number) => (await loadConfig(dirOf(node), { checkFiles: false })).keys.publicKey
    await wallet.placeKeys(await Promise.all(nodes.map(async (at) => ({ dir: dirOf(at), publicKey: await keyOf(at) }))))
    for (const node of nodes) network.start(node)
    const recorder = fork(new URL('recorder.mjs', import.meta.url), [dirOf(VALIDATORS), recording], {
      execArgv: [],
      stdio: ['ignore', 'ignore', 'inherit', 'ipc']
    })
    const recorderEnd = once(recorder, 'exit').then(() => fail(new Error('the observer has ended')))
    cleanups.push(() => Promise.all([recorder.kill(), recorderEnd]))
    progress()
    await retry(async () => network.checkDelay?.())
    const urls = [0, 1].map(network.urlOf)
    const client = await retry(() => HotPocketClient.connect(urls, { keyPair, sign: true }))
    cleanups.push(() => client.close())
    await retry(() => runCommand(dir, 'backup', dirOf(0), BACKUP, '--no-keys'))
    await retry(() => wallet.open(client, payments))
    const subscription = await client.subscribe(wallet.topic)
    void (async () => {
      for await (const { value } of subscription) {
        events.push(value)
        progress()
      }
    })().catch(fail)
    await network.kill(DOWN)

    const { seq: openedSeq } = await retry(() => adminRequest(dirOf(0), '/v1/status'))
    /** The recorder names each ledger in which the party line begins to talk. It may still be hearing `open`. */
    async function isSigning(): Promise<void> {
      for (let seq = 0; seq <= openedSeq;) [seq] = await once(recorder, 'message', { signal: ended })
    }
    async function stall(ms: number): Promise<void> {
      const pid = network.pids()[STALLING] as number
      process.kill(pid, 'SIGSTOP')
      await wait(ms)
      process.kill(pid, 'SIGCONT')
      counts.stalls++
    }
    async function restart(node: number): Promise<void> {
      await network.kill(node)
      ended.throwIfAborted()
      network.start(node)
      counts.restarts++
    }
    /** With one validator down, each fault halts the network. So there is one long fault for each burst that is signed. */
    async function disturb(): Promise<void> {
      for (let round = 0; ; round++) {
        await isSigning()
        await (round % 2 === 0 ? stall(LONG_STALL_MS) : restart(counts.restarts % 2))
        do {
          const ms = SHORT_STALLS_MS[counts.stalls % SHORT_STALLS_MS.length] as number
          await wait(2 * ms)
          await stall(ms)
        } while (events.length < (round + 1) * BURST)
      }
    }
    disturb().catch(fail)

    /** Retries as docs/clients.md says: a request in doubt by its ticket, and any other as a new request. */
    async function order(message: object | string): Promise<void> {
      let ticket: string | undefined
      await retry(() =>
        (ticket === undefined ? client.request(message) : client.outcome(ticket)).catch((error) => {
          ticket = error.ticket
          counts.retries++
          throw error
        })
      )
      progress()
    }
    const startMs = performance.now()
    const accepted: string[] = []
    while (accepted.length < payments) {
      const length = Math.min(BURST, payments - accepted.length)
      const burst = Array.from({ length }, (_, at) => wallet.order(accepted.length + at))
      await Promise.all(burst.map(({ message }) => order(message)))
      accepted.push(...burst.map(({ payment }) => payment))
      // Otherwise all bursts could be bound during one stall.
      while (events.length < accepted.length - BURST && !isStuck()) await wait(200)
      log(`${accepted.length} accepted, ${events.length} signed`)
    }
    const signed = new Set<string>()
    for (let seen = 0; accepted.some((payment) => !signed.has(payment)) && !isStuck(); await wait(200)) {
      const fresh = events.slice(seen)
      seen += fresh.length
      if (fresh.length > 0) for (const payment of await wallet.verifySigned(fresh)) signed.add(payment)
    }
    const seconds = Math.round((performance.now() - startMs) / 1000)
    const statusOf = (node: number) => retry(() => adminRequest(dirOf(node), '/v1/status'))
    const statuses = await Promise.all([0, 1, STALLING, VALIDATORS].map(statusOf))
    const differed = statuses.flatMap(({ lastDifference }) => lastDifference?.lines.join('\n') ?? [])
    // Only a later ledger records the result of the last signing. This node may also be fetching outputs after a restart.
    const lastSeq = Math.max(...statuses.map(({ seq }) => seq))
    await retry(async () => {
      const { seq, outputsAwaited } = await statusOf(0)
      if (seq <= lastSeq || outputsAwaited > 0) throw new Error('the first node lacks the last result')
      await runCommand(dir, 'ledger', 'export', dirOf(0), EXPORT)
    })
    return { accepted, signed, seconds, differed }
  }

  const playing = play()
  const aborted = new Promise<never>((_, reject) => ended.addEventListener('abort', () => reject(ended.reason)))
  const { accepted, signed, seconds, differed } = await Promise.race([playing, aborted]).finally(async () => {
    ending.abort()
    for (const cleanup of cleanups.reverse()) await cleanup()
  })

  const lines = (await readFile(recording, 'utf8')).trimEnd().split('\n')
  const heard = lines.map((line): Heard => JSON.parse(line))
  const { assembled, ...twice } = judge(await wallet.findShares(valuesIn(heard)), wallet.quorum)
  return {
    ...counts,
    ...twice,
    ...(await audit(dir, wallet, [0, 1, STALLING].map(dirOf))),
    seconds,
    messages: heard.length,
    accepted: accepted.length,
    unsigned: accepted.filter((payment) => !signed.has(payment)),
    /** An observer that cannot assemble a signed payment has missed messages, and its recording proves nothing. */
    unrecorded: [...signed].filter((payment) => !assembled.has(payment)),
    /** The nodes' reports of differing results. */
    differed
  }
}
