import fs from 'node:fs'
import path from 'node:path'
import { afterEach, describe, expect, it, onTestFinished, vi } from 'vitest'
import { EMPTY_OUTPUTS_ROOT } from '../../../../src/base/codec/index.ts'
import { findUncommittedRun } from '../../../../src/engine/replication/execution/resume.ts'
import { listTree, Sandbox } from '../../storage/state/helpers.ts'
import { openStore } from './execution-rig.ts'

afterEach(() => void vi.useRealTimers())

/** What a kill leaves of a node that has executed four ledgers, while its snapshot lags. Its journal is then damaged. */
async function crashed(damage: (journal: Buffer, at: number) => Buffer) {
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] })
  const [rig, running, box] = [await openStore(), new Sandbox(), new Sandbox()]
  for (const each of [running, box]) onTestFinished(() => each.destroy())
  const store = await running.open()
  let stateRoot = store.committedRoot
  for (const text of ['first', 'second', 'third', 'fourth']) {
    const ledger = await rig.close({ stateRoot })
    if (text !== 'first') await store.commit(stateRoot)
    running.write(text, `the ${text} draw`)
    stateRoot = (await store.scan()).root
    await store.preserve()
    await rig.ledgers.executions.finish(ledger, { status: 'ok', stateRoot, outputsRoot: EMPTY_OUTPUTS_ROOT }, [])
  }
  fs.cpSync(running.dir, box.dir, { recursive: true })
  const file = path.join(box.metaDir, 'journal')
  const journal = fs.readFileSync(file)
  fs.writeFileSync(file, damage(journal, journal.indexOf('the second draw')))
  return { rig, box, stateRoot }
}

describe.each([
  ['a flipped bit', (journal: Buffer, at: number) => journal.fill(journal[at]! ^ 1, at, at + 1)],
  ['a lost end', (journal: Buffer, at: number) => journal.subarray(0, at)]
])('a journal of the state with %s', (_, damage) => {
  it.each([false, true])('loses no result that the state directory holds, agreed: %s', async (isAgreed) => {
    const { rig, box, stateRoot } = await crashed(damage)
    if (isAgreed) await rig.close({ stateRoot, outputsRoot: EMPTY_OUTPUTS_ROOT })
    const state = await box.open()
    expect(await findUncommittedRun(rig.ledgers, state)).toMatchObject({ result: { stateRoot } })
    await state.commit(stateRoot)
    await state.close()
    const next = await box.open()
    expect(await next.recover(stateRoot)).toBe('clean')
    expect(Object.keys(listTree(next.snapshotDir))).toHaveLength(4)
  })

  it('is not rolled back to the older state at which it ends', async () => {
    const { rig, box } = await crashed(damage)
    const state = await box.open()
    await findUncommittedRun(rig.ledgers, state)
    await expect(state.rollback()).rejects.toMatchObject({ code: 'snapshot-damaged' })
  })

  it('serves for a replay if the last result is not the agreed one', async () => {
    const { rig, box } = await crashed(damage)
    await rig.close({ stateRoot: 'cd'.repeat(32) })
    const state = await box.open()
    expect(await findUncommittedRun(rig.ledgers, state)).toBeNull()
    expect(state.isIntact).toBe(true)
  })
})
