/**
 * The part of `hp-p2p check` that detects stale caches in a resident program. Reads run in another process than
 * ledgers, so a value that the reading process caches is never updated by a write. The test compares the answers of a
 * long-running reader with those of a freshly started one.
 */
import { join } from 'node:path'
import { pino } from 'pino'
import { encodeLine } from '../../../client/frames.ts'
import { contractPaths } from '../../../config/index.ts'
import { createRunner } from '../../../engine/run/runner.ts'
import type { Difference } from '../../../storage/compare/index.ts'
import { CheckedReader } from '../../../users/reads/service/checked-reader.ts'
import type { ScratchNode } from '../scratch-node.ts'
import type { Lab } from './lab.ts'
import { planScenario } from './scenario.ts'
import { FIRST_WORLD, SECOND_WORLD } from './world.ts'

/** Each read starts the program once more, after each ledger. */
const INPUTS_MAX = 8

function openReader({ config, dir, state }: ScratchNode, onStale: (difference: Difference) => void): CheckedReader {
  const create = (name: string) =>
    createRunner(config, pino({ level: 'silent' }), {
      logDir: join(contractPaths(dir).readLogs, name),
      readOnly: { stateDir: state.stateDir }
    })
  return new CheckedReader([create('running'), create('restarted')], config.contract.settings, onStale)
}

/**
 * Sends each message in a ledger, and all of them as reads after each ledger. Returns the first answer that came from an
 * outdated cache.
 *
 * @param given the same messages as a ledger's inputs
 */
export async function findStaleRead(
  lab: Lab,
  messages: readonly Uint8Array[],
  given: readonly Uint8Array[]
): Promise<Difference | null> {
  const inputs = given.slice(0, INPUTS_MAX)
  const reads = messages.slice(0, INPUTS_MAX).map(encodeLine)
  // The first ledger is idle, so that the reads see the state before any input has changed it.
  const { senders = [] } = lab.subject
  const steps = planScenario([new Uint8Array(), ...inputs], [...senders.slice(0, 1), ...senders])
    .slice(0, inputs.length + 1)
    .map((step, index) => (index === 0 ? { ...step, users: step.users.map(({ key }) => ({ key, inputs: [] })) } : step))
  const found: Difference[] = []
  let reader: CheckedReader | null = null
  let lastRoot: string | null = null
  try {
    for await (const { execution, runs, node } of lab.run([FIRST_WORLD, SECOND_WORLD], steps)) {
      const stateRoot = runs[0]?.stateRoot
      if (stateRoot === undefined || stateRoot === lastRoot) continue
      lastRoot = stateRoot
      if (reader === null) {
        reader = openReader(node, (difference) => found.push(difference))
        await reader.start()
      }
      for (const [index, read] of reads.entries()) {
        const users = execution.users.map(({ key }) => ({ key: senders[index] ?? key, inputs: [read] }))
        await reader.execute({ ...execution, users, stateRoot, continues: true })
        lab.signal.throwIfAborted()
        if (found[0] !== undefined) return found[0]
      }
    }
    return null
  } finally {
    await reader?.stop()
  }
}
