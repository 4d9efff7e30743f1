/**
 * Finds out why the nodes' results of one stored ledger differed. It is `hp-p2p check` for that very ledger: the same two
 * environments and trials, but with the ledger's own users, inputs and time, and on the state that it ran on.
 */
import { join } from 'node:path'
import { makeDirs } from '../../../base/util/files.ts'
import { removeTree } from '../../../base/util/remove-tree.ts'
import { contractPaths } from '../../../config/index.ts'
import { executionOf } from '../../../engine/run/run.ts'
import type { FoundProgram } from '../../../governance/deploy/store.ts'
import { compareResults } from '../../../storage/compare/index.ts'
import type { StateStore } from '../../../storage/state/index.ts'
import { findLeaks, lastRuns } from '../check/attribute.ts'
import { describeLeak } from '../check/describe-leak.ts'
import { describeLimits, Lab, type Site } from '../check/lab.ts'
import { FIRST_WORLD, SECOND_WORLD } from '../check/world.ts'
import { AuditError } from '../errors.ts'
import type { ScratchRun } from '../scratch-node.ts'
import { DirectoryCopy } from './copy.ts'
import type { AgreedLedger } from './ledgers.ts'
import { findPartyRecord } from './party-record.ts'

const NOT_VARIED =
  'not checked: the versions of interpreters and libraries, limits, and what a resident program remembers of earlier ledgers'

/** @param state has committed the state on which the ledger ran, and keeps what the replay has written since */
export async function findCause(
  copy: DirectoryCopy,
  state: StateStore,
  program: FoundProgram,
  entry: AgreedLedger
): Promise<string[]> {
  const { ledger, config, contractId } = entry
  // This brings the snapshot's files up to date.
  await state.holdStill(async () => {})
  const site: Site = async (dir, node) => {
    const world = new DirectoryCopy(copy.config, dir, copy.signal, copy.isAudit)
    await world.copyPrivateFiles()
    const isCopied = await world.restore(state.snapshotDir, ledger.header.result.stateRoot).finally(() => world.close())
    if (!isCopied) throw new AuditError(`the state of ledger ${ledger.header.seq} could not be copied`)
    const keys = { ...copy.config.keys, publicKey: config.unl[node] ?? copy.config.keys.publicKey }
    return { ...(await world.install(program, contractId)), keys }
  }
  const dir = join(contractPaths(copy.dir).hist, 'worlds')
  const subject = {
    binary: program.binary,
    binargs: program.args,
    extra: { binsettings: program.settings ?? [] },
    site
  }
  const lab = new Lab(subject, dir, 0, copy.signal)
  const steps = [{ ...executionOf(ledger, config), partyRecord: findPartyRecord(entry.outputs), about: '' }]
  await makeDirs(dir)
  try {
    const [first, second] = (await lastRuns(lab, [FIRST_WORLD, SECOND_WORLD], steps)) as [ScratchRun, ScratchRun]
    const found = await compareResults(first.result, second.result)
    if (found.differences.length === 0)
      return ['it gives the same result in two simulated environments', NOT_VARIED, ...describeLimits(lab)]
    const leaks = await findLeaks(lab, steps, found, false)
    return ['it gives different results in two simulated environments', ...leaks.flatMap((leak) => describeLeak(leak))]
  } finally {
    await removeTree(dir, copy.dir)
  }
}
