/**
 * Replicas that agree can all be wrong, so this test takes the bare program as the truth. One visit goes to both sides.
 *
 * - Each response under the adapter equals that of the bare program.
 * - A request that the adapter must undo gets status 502, and the bare program never sees it.
 * - A page that writes on GET keeps its write without a setting.
 * - No node's result differs from the agreed one.
 * - In the end each node's files hold the data of the bare program, and a database passes integrity_check.
 */
import { appendFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { messageOf } from '../../src/base/util/thrown.ts'
import type { GalleryNetwork } from '../gallery/network.ts'
import { MAIN } from '../helpers/node-process.ts'
import { dumpData, type Program, writeProject } from './programs.ts'
import { Caller, type Reply, type Send, withBare, withNodes } from './sites.ts'
import { type Call, fitVisit, isPage, isUndone, STATUS_OF, type Step } from './visit.ts'

export interface Trial {
  program: Program
  steps: Step[]
  nodes: number
  /** An empty directory. It gets both sides' files, and the steps with their responses in visit.log. */
  dir: string
  /** Keeps installed packages between trials. */
  cache?: string
  /** The built hp-p2p under test. */
  main?: string
}

export interface Outcome {
  findings: string[]
  responses: number
  undone: number
  /** The pages whose writes a ledger has kept. */
  pages: number
  serversKilled: number
}

const show = ({ status, body }: Reply): string => `${status} ${body.slice(0, 400)}`

class Comparison {
  private readonly network: GalleryNetwork
  private readonly sendBare: Send
  private readonly logPath: string
  readonly outcome: Outcome = { findings: [], responses: 0, undone: 0, pages: 0, serversKilled: 0 }
  readonly #caller: Caller

  constructor(network: GalleryNetwork, sendBare: Send, logPath: string) {
    this.network = network
    this.sendBare = sendBare
    this.logPath = logPath
    this.#caller = new Caller(network)
  }

  /** Stops at the first difference, because all later ones may follow from it. */
  async visit(steps: Step[]): Promise<Outcome> {
    const { network, outcome } = this
    for (const [index, step] of steps.entries()) {
      appendFileSync(this.logPath, `${new Date().toISOString()} step ${index + 1}: ${JSON.stringify(step)}\n`)
      await this.#take(step).catch((error: unknown) => outcome.findings.push(`step ${index + 1}: ${messageOf(error)}`))
      if (outcome.findings.length > 0) break
    }
    await network.settle().catch((error: unknown) => outcome.findings.push(messageOf(error)))
    const { differences, copies } = network.countUnrest()
    if (differences + copies > 0) {
      const lines = await network.describeDifferences()
      outcome.findings.push(
        [`results differed ${differences} times, and ${copies} states were copied`, ...lines].join('\n')
      )
    }
    return { ...outcome, serversKilled: network.serversKilled }
  }

  async #take(step: Step): Promise<void> {
    const { network } = this
    if (step.kind === 'calls') return await this.#compare(step.calls)
    if (step.kind === 'kill server') {
      // A node that is behind may be within a request, and a kill there would rightly change its result.
      await network.settle()
      return await network.killServer(step.node)
    }
    const node = network.nodes[step.node % network.nodes.length]
    const restart = async () => {
      if (step.kind === 'kill node') await delay(step.afterMs).then(() => node?.kill())
      else await node?.stop()
      await network.startNode(step.node)
    }
    // Both must have ended before a failure stops the network.
    const results = await Promise.allSettled([restart(), this.#compare(step.kind === 'kill node' ? [step.call] : [])])
    for (const result of results) if (result.status === 'rejected') throw result.reason
  }

  async #compare(calls: Call[]): Promise<void> {
    const answered = await Promise.all(calls.map(async (call) => ({ call, reply: await this.#caller.send(call) })))
    // The network chooses the order of calls that come at once. Each write tells its place in that order.
    const placeOf = ({ body }: Reply) => Number.parseInt(body, 10) || 0
    answered.sort((one, other) => placeOf(one.reply) - placeOf(other.reply))
    for (const { call, reply } of answered) {
      const name = `${call.method} ${call.target}`
      appendFileSync(this.logPath, `  ${name}: ${show(reply)}\n`)
      if (isUndone(call)) {
        if (reply.status !== STATUS_OF[call.action]) throw new Error(`${name} must be undone, but got ${show(reply)}`)
        this.outcome.undone++
        continue
      }
      if (isPage(call) && reply.wasRead) throw new Error(`${name} writes, but was answered as a read`)
      if (isPage(call)) this.outcome.pages++
      const bare = await this.sendBare(call)
      // Otherwise a program that fails on both sides would pass.
      if (bare.status !== STATUS_OF[call.action]) throw new Error(`the bare program fails at ${name}: ${show(bare)}`)
      if (bare.status !== reply.status || bare.body !== reply.body)
        throw new Error(`the responses to ${name} differ\n  bare:    ${show(bare)}\n  adapted: ${show(reply)}`)
      this.outcome.responses++
    }
  }
}

export async function runTrial({ program, steps, nodes, dir, cache = dir, main = MAIN }: Trial): Promise<Outcome> {
  const project = join(dir, 'project')
  const stateDir = join(dir, 'bare')
  await writeProject(program, project, cache)
  const { outcome, nodeDirs } = await withNodes({ project, dir: join(dir, 'net'), nodes, main }, async (network) => ({
    nodeDirs: network.nodes.map((node) => node.dir),
    outcome: await withBare(program, { bin: join(project, 'bin'), stateDir }, (send) =>
      new Comparison(network, send, join(dir, 'visit.log')).visit(fitVisit(program, steps))
    )
  }))
  const bare = await dumpData(program, stateDir, dir)
  const isSound = (data: string) =>
    program.journal === undefined ? !data.startsWith('unreadable') : /^integrity_check: ok$/m.test(data)
  // After a visit that was cut short, one side may have had a write more than the other.
  const isComplete = outcome.findings.length === 0
  if (!isSound(bare)) outcome.findings.push(`the bare program has damaged its data: ${bare}`)
  for (const [index, nodeDir] of nodeDirs.entries()) {
    const data = await dumpData(program, join(nodeDir, 'state'), dir)
    if (!isSound(data)) outcome.findings.push(`the data of node ${index + 1} are damaged: ${data}`)
    else if (isComplete && data !== bare)
      outcome.findings.push(`the final data differ\nbare: ${bare}\nnode ${index + 1}: ${data}`)
  }
  return outcome
}
