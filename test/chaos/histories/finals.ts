/** Asks a healed network what it holds in the end. */
import { setTimeout as delay } from 'node:timers/promises'
import type { NodeProcess } from '../../helpers/node-process.ts'
import type { Watch } from '../watch.ts'
import { post } from './callers.ts'
import type { Dialect } from './dialects.ts'
import type { FinalState, History } from './history.ts'
import { CELLS, type Look, messageOf } from './register.ts'

const PAGE = 5000
const CALL_MS = 120_000
const LOOK_AT_ALL: Look = { verb: 'look', id: 'final', first: 0, count: CELLS }

export function createAsker(watch: Watch, patienceMs: number, dialect: Dialect) {
  /** These messages change nothing, so they are sent again until the contract has replied. */
  const ask = async (node: NodeProcess, path: string, message: string): Promise<string> => {
    const endMs = performance.now() + patienceMs
    for (;;) {
      const { kind, text } = dialect.understand(
        await post(node, path, dialect.spell(message, path === 'read'), CALL_MS)
      )
      if (kind === 'answered') return text
      if (kind === 'refused' || performance.now() > endMs) {
        throw new Error(`the node in ${node.dir} does not answer the ${path} "${message}": ${text}`)
      }
      watch.check()
      await delay(500)
    }
  }
  const askLog = async (node: NodeProcess, path: string, verb = 'order'): Promise<string[]> => {
    const log: string[] = []
    for (;;) {
      const page = await ask(node, path, `${verb} final ${log.length} ${PAGE}`)
      const ids = page === '-' ? [] : page.split(' ')
      log.push(...ids)
      if (ids.length < PAGE) return log
    }
  }
  return { ask, askLog }
}

export async function askFinals(
  nodes: NodeProcess[],
  watch: Watch,
  patienceMs: number,
  dialect: Dialect
): Promise<Omit<History, 'calls'>> {
  const { ask, askLog } = createAsker(watch, patienceMs, dialect)
  const finals: FinalState[] = []
  for (const [index, node] of nodes.entries()) {
    // A read includes what its node has answered, so after this request the node must have everything.
    await ask(node, 'request', messageOf({ ...LOOK_AT_ALL, count: 1 }))
    const answer = await ask(node, 'read', messageOf(LOOK_AT_ALL))
    finals.push({ node: `node ${index}`, command: LOOK_AT_ALL, answer, log: await askLog(node, 'read') })
  }
  // The order comes last, so that it holds every write that anybody has seen.
  const first = nodes[0] as NodeProcess
  const events = dialect.hasJobs && { events: await askLog(first, 'request', 'events') }
  return { finals, ...events, order: await askLog(first, 'request') }
}
