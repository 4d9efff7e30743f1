/** The scenes of the multisig benchmark. Users ask the first of four validators, and each scene returns its result in words. */
import { setTimeout as delay } from 'node:timers/promises'
import { latencyOf } from '../measures.ts'
import type { createDevnet } from '../rival/hp.ts'

export type Devnet = Awaited<ReturnType<typeof createDevnet>>

export const NODES = 4
const QUORUM = 3
const ANSWER_MAX_MS = 60_000
const PAUSE_MS = 10_000
const REJOIN_MAX_MS = 60_000
/** One full document could be luck. */
const IN_STEP = 5
const STALL_MS = { least: 200, most: 2000 }
const GOLDEN_RATIO = (1 + Math.sqrt(5)) / 2

let asked = 0

/** A request that gets no document has no signatures, and its answer is printed. */
export async function ask(network: Devnet, verb = 'pay'): Promise<{ signatures: number; ms: number }> {
  const startMs = performance.now()
  const response = await fetch(`${network.urlOf(0).replace('ws', 'http')}/v1/request`, {
    method: 'POST',
    body: `${verb} ${++asked}\n`,
    signal: AbortSignal.timeout(ANSWER_MAX_MS)
  })
  const text = await response.text()
  const document: { signatures?: unknown[] } = response.ok ? JSON.parse(text) : {}
  if (document.signatures === undefined) console.error(`no document: ${text.trim()}`)
  return { signatures: document.signatures?.length ?? 0, ms: performance.now() - startMs }
}

/** Returns the time until the first of several full documents in a row, or null if they do not come. */
export async function awaitAllSigners(network: Devnet): Promise<number | null> {
  const startMs = performance.now()
  let times: number[] = []
  while (times.length < IN_STEP) {
    if (performance.now() - startMs > REJOIN_MAX_MS) return null
    times = (await ask(network)).signatures === NODES ? [...times, performance.now() - startMs] : []
  }
  return Math.min(...times)
}

async function freeze(network: Devnet, node: number, ms: number): Promise<void> {
  const pid = network.pids()[node] as number
  process.kill(pid, 'SIGSTOP')
  await delay(ms)
  process.kill(pid, 'SIGCONT')
}

/** @param hasPlain the contract also answers without the party line, and the two kinds of request take turns */
export async function measureHealthy(network: Devnet, count: number, hasPlain: boolean): Promise<string> {
  const signed: number[] = []
  const plain: number[] = []
  let full = 0
  while (signed.length < count) {
    const { signatures, ms } = await ask(network)
    signed.push(ms)
    full += Number(signatures === NODES)
    if (hasPlain) plain.push((await ask(network, 'plain')).ms)
  }
  const { p50Ms, p99Ms } = latencyOf(signed)
  const result = `${full} of ${count} have all signatures; p50 ${p50Ms.toFixed(0)} ms, p99 ${p99Ms.toFixed(0)} ms`
  if (!hasPlain) return result
  const plainMs = latencyOf(plain).p50Ms
  return `${result}; p50 is ${(p50Ms / plainMs).toFixed(2)} times a plain request's ${plainMs.toFixed(0)} ms`
}

export async function measurePauses(network: Devnet, count: number): Promise<string> {
  const times: string[] = []
  while (times.length < count) {
    const endMs = performance.now() + PAUSE_MS
    const frozen = freeze(network, NODES - 1, PAUSE_MS)
    while (performance.now() < endMs) await ask(network)
    await frozen
    const passedMs = performance.now() - endMs
    const ms = await awaitAllSigners(network)
    times.push(ms === null ? `over ${REJOIN_MAX_MS / 1000} s` : `${((passedMs + ms) / 1000).toFixed(1)} s`)
  }
  return `signs again after ${times.join(', ')}`
}

/** Leaves the last validator down. The networks share the requests, and each gets `burst` at a time. */
export async function measureStalls(networks: Devnet[], count: number, burst: number): Promise<string> {
  for (const network of networks) await network.kill(NODES - 1)
  const answers: { signatures: number; ms: number }[] = []
  let stalls = 0
  let sent = 0
  const stall = async (network: Devnet): Promise<void> => {
    while (answers.length < count) {
      // These durations cover the range evenly, and are the same in each run.
      const ms = STALL_MS.least + (STALL_MS.most - STALL_MS.least) * ((++stalls * GOLDEN_RATIO) % 1)
      await freeze(network, NODES - 2, ms)
      await delay(2 * ms)
    }
  }
  const send = async (network: Devnet): Promise<void> => {
    while (sent < count) {
      const length = Math.min(burst, count - sent)
      sent += length
      answers.push(...(await Promise.all(Array.from({ length }, () => ask(network)))))
    }
  }
  await Promise.all([...networks.map(stall), ...networks.map(send)])
  const signed = answers.filter(({ signatures }) => signatures >= QUORUM).length
  const { p50Ms } = latencyOf(answers.map(({ ms }) => ms))
  return `${signed} of ${count} get a document, during ${stalls} stalls; p50 ${p50Ms.toFixed(0)} ms`
}
