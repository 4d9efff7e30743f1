import fs from 'node:fs'
import path from 'node:path'
import { pino } from 'pino'
import { afterEach, describe, expect, it, onTestFinished, vi } from 'vitest'
import { StateRepair, type StateRepairOptions } from '../../../../src/engine/replication/execution/state-repair.ts'
import { StateScrub } from '../../../../src/engine/replication/execution/state-scrub.ts'
import { describeDiverged, examineState } from '../../../../src/operator/diagnosis/state.ts'
import type { NodeView } from '../../../../src/operator/node-view.ts'
import { BLOCK_BYTES, hashState } from '../../../../src/storage/state/index.ts'
import { DISK_DIR, makeBytes, Sandbox } from '../../../unit/storage/state/helpers.ts'

// Only the day between two passes is kept.
vi.mock('../../../../src/base/util/pause.ts', async (original) => {
  const { pause, ...others } = await original<typeof import('../../../../src/base/util/pause.ts')>()
  return { ...others, pause: (ms: number, signal: AbortSignal) => pause(ms > 3_600_000 ? ms : 0, signal) }
})
vi.setConfig({ testTimeout: 60_000 })
afterEach(() => void vi.restoreAllMocks())

const LARGE = 'dir/large'
const LATE_BYTE = 35 * BLOCK_BYTES + 7

/** Returns a function that flips a bit as a disk does: the file's times stay as they were. */
function hideFlips(): (file: string, at: number) => void {
  const times = new Map<string, Pick<fs.BigIntStats, 'mtimeNs' | 'ctimeNs'>>()
  const keyOf = ({ ino, ctimeNs }: fs.BigIntStats) => `${ino} ${ctimeNs}`
  const { lstatSync } = fs
  for (const name of ['lstatSync', 'fstatSync'] as const) {
    const real = fs[name] as (...args: unknown[]) => fs.BigIntStats | undefined
    vi.spyOn(fs, name).mockImplementation(((...args: unknown[]) => {
      const stat = real(...args)
      return stat && Object.assign(stat, times.get(keyOf(stat)))
    }) as never)
  }
  return (file, at) => {
    const { mtimeNs, ctimeNs } = fs.lstatSync(file, { bigint: true })
    const bytes = fs.readFileSync(file)
    fs.writeFileSync(file, bytes.fill(bytes[at]! ^ 8, at, at + 1))
    times.set(keyOf(lstatSync(file, { bigint: true })), { mtimeNs, ctimeNs })
  }
}

async function open() {
  const box = new Sandbox(DISK_DIR)
  onTestFinished(() => box.destroy())
  const first = await box.open()
  box.write('empty', '')
  box.write('small', 'account 2000 holds 100')
  box.write(LARGE, makeBytes(40 * BLOCK_BYTES, 1))
  await first.commit((await first.scan()).root)
  // The journal, which could repair the snapshot, is empty after a restart.
  await first.close()
  const state = await box.open()
  // Scans rely on the times of files that are old enough.
  vi.spyOn(Date, 'now').mockReturnValue(Date.now() + 600_000)
  await state.recover(state.committedRoot)
  const lines: string[] = []
  const log = pino({ level: 'debug' }, { write: (line) => void lines.push(JSON.parse(line).msg) })
  const stateRepair = new StateRepair({ state, log, signal: new AbortController().signal } as StateRepairOptions)
  const warnings = () => lines.filter((line) => !line.includes('scrubbed'))
  /** Runs one pass over both copies. `ledger` runs before each slice. */
  const scrub = async (ledger = async () => {}) => {
    const executor = { betweenLedgers: (work: () => Promise<void>) => ledger().then(work) }
    const running = new StateScrub({ state, stateRepair, executor, backlog: { yieldToReturn: async () => {} }, log })
    void running.start()
    await vi.waitFor(() => expect(lines.length - warnings().length).toBe(2), { timeout: 50_000, interval: 10 })
    await running.stop()
  }
  const execute = async (name: string, content: string | Uint8Array) => {
    box.write(name, content)
    const { root } = await state.scan()
    await state.preserve()
    return root
  }
  const roots = async () => [(await hashState(state.stateDir)).root, (await hashState(state.snapshotDir)).root]
  return { box, state, stateRepair, root: state.committedRoot, flip: hideFlips(), scrub, execute, roots, warnings }
}

describe('a flipped bit', () => {
  it.each([
    ['stateDir', 'small', 19],
    ['stateDir', LARGE, LATE_BYTE],
    ['snapshotDir', 'small', 19],
    ['snapshotDir', LARGE, LATE_BYTE]
  ] as const)('in %s/%s is repaired from the other copy', async (dir, file, at) => {
    const { state, stateRepair, root, flip, scrub, roots, warnings } = await open()
    flip(path.join(state[dir], file), at)
    await scrub()
    expect(await roots()).toEqual([root, root])
    expect(warnings()).toEqual([expect.stringContaining(`"${file}" in the`)])
    expect([state.isIntact, stateRepair.isDamaged]).toEqual([true, false])
    expect([stateRepair.takeRewritten(), stateRepair.takeRewritten()]).toEqual([dir === 'stateDir', false])
  })

  it.each(['stateDir', 'snapshotDir'] as const)('in %s costs no result that waits for its commit', async (dir) => {
    const { state, flip, scrub, execute, roots } = await open()
    const root = await execute('small', 'account 2000 holds 200')
    flip(path.join(state[dir], LARGE), LATE_BYTE)
    if (dir === 'stateDir') flip(path.join(state.stateDir, 'small'), 19)
    await scrub()
    await state.commit(root)
    await state.writeBack()
    expect([...(await roots()), state.isIntact]).toEqual([root, root, true])
  })

  it('in each copy is repaired if the blocks differ', async () => {
    const { state, root, flip, scrub, roots } = await open()
    flip(path.join(state.stateDir, LARGE), LATE_BYTE)
    flip(path.join(state.snapshotDir, LARGE), 0)
    await scrub()
    expect(await roots()).toEqual([root, root])
  })

  it('in the same block of both copies stops executions until a copy from peers', async () => {
    const { state, stateRepair, flip, scrub } = await open()
    for (const dir of [state.stateDir, state.snapshotDir]) flip(path.join(dir, LARGE), LATE_BYTE)
    await scrub()
    expect([stateRepair.isDamaged, state.isIntact]).toEqual([true, false])
    const node = {
      state,
      engine: { status: { stateRepair, diverged: 'no state' } },
      config: { dir: '/node' },
      chain: { agreed: { unl: ['own'] } }
    } as unknown as NodeView
    expect(describeDiverged(node)).toContain(`"${LARGE}" of the state is damaged on the disk of /node`)
    for (const publicKey of ['own', 'other'])
      expect(JSON.stringify(examineState({ ...node, publicKey }))).toMatch(
        /^(?!.*restore.*put the old).*put the old files back into state\/.*`hp-p2p restore` a backup/
      )
  })

  it('in both copies ends with a start after the file is put back, as `diverged` advises', async () => {
    const { box, state, root, flip, scrub, roots } = await open()
    for (const dir of [state.stateDir, state.snapshotDir]) flip(path.join(dir, LARGE), LATE_BYTE)
    await scrub()
    await state.close()
    box.write(LARGE, makeBytes(40 * BLOCK_BYTES, 1))
    const restarted = await box.open()
    await restarted.recover(root)
    expect([(await roots())[0], restarted.isIntact]).toEqual([root, true])
  })

  it('is found immediately after a differing result', async () => {
    const { state, stateRepair, root, flip, roots } = await open()
    flip(path.join(state.stateDir, LARGE), LATE_BYTE)
    await stateRepair.reread()
    expect(await roots()).toEqual([root, root])
  })
})

it('takes no change that ledgers make during a pass for damage', async () => {
  const { state, scrub, execute, warnings } = await open()
  let round = 1
  await scrub(async () => {
    const root = await execute(LARGE, makeBytes((41 - ++round) * BLOCK_BYTES, round))
    if (round % 2 === 0) await state.commit(root)
  })
  expect(round).toBeGreaterThan(2)
  expect(warnings()).toEqual([])
})

it('leaves files with changed times to the next scan', async () => {
  const { box, scrub, warnings } = await open()
  box.write('small', 'by hand')
  fs.rmSync(box.path('dir'), { recursive: true })
  await scrub()
  expect([box.read('small'), warnings()]).toEqual(['by hand', []])
})
