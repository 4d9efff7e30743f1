import fs from 'node:fs'
import path from 'node:path'
import { expect, it } from 'vitest'
import { hashState, type StateStore } from '../../../../../src/storage/state/index.ts'
import { useBundledScript } from '../../../../helpers/bundled-script.ts'
import { FIRST_SEED, IS_LONG } from '../../../../helpers/long.ts'
import { changeFiles } from '../../../../unit/storage/state/crash/change-files.ts'
import { type Kill, type Outcome, runChild } from '../../../../unit/storage/state/crash/child-process.ts'
import { Sandbox } from '../../../../unit/storage/state/helpers.ts'

/** Kills in the middle of each operation; HP_CRASH_RUNS asks for more. */
const RUNS = Number(process.env.HP_CRASH_RUNS ?? (IS_LONG ? 12 : 3))
const TIMEOUT_MS = 60_000 + RUNS * 15_000

const script = useBundledScript(new URL('../../../../unit/storage/state/crash/child.ts', import.meta.url))

class CrashBox extends Sandbox {
  get agreed(): string {
    return fs.readFileSync(path.join(this.dir, 'agreed'), 'utf8')
  }

  /** A initial state that is agreed and committed. */
  async start(): Promise<void> {
    const store = await this.open()
    changeFiles(this.stateDir, 1)
    const { root } = await store.scan()
    await store.commit(root)
    fs.writeFileSync(path.join(this.dir, 'agreed'), root)
    await store.close()
  }

  /** Opens what a kill left, and checks that both the files and the store are what `expected` names. */
  async check(expected: string[]): Promise<string> {
    const store = await this.open()
    try {
      const root = await recoverOne(store, expected)
      expect(store.committedRoot).toBe(root)
      expect(store.isIntact).toBe(true)
      // Read from scratch, without anything that the store remembers.
      expect((await hashState(this.stateDir)).root).toBe(root)
      expect((await hashState(store.snapshotDir)).root).toBe(root)
      return root
    } finally {
      await store.close()
    }
  }
}

async function recoverOne(store: StateStore, roots: string[]): Promise<string> {
  for (const root of roots) if ((await store.recover(root)) !== 'unknown') return root
  throw new Error(`the state is none of ${roots.join(', ')}`)
}

async function withBox(work: (box: CrashBox) => Promise<void>): Promise<void> {
  const box = new CrashBox()
  try {
    await box.start()
    await work(box)
  } finally {
    await box.destroy()
  }
}

/**
 * Kills children at instants that are spread over the whole operation, and lets `check` look at what each leaves.
 * A timed kill that comes too late is made up for by one at a call, so the count does not depend on the machine's pace.
 *
 * @param further kills that come before these
 */
async function killMany(
  runs: number,
  run: (seed: number, kill: Kill) => Promise<Outcome>,
  check: (seed: number) => Promise<void>,
  further: Kill[] = []
): Promise<void> {
  let seed = 1
  const attempt = async (kill: Kill): Promise<Outcome> => {
    const outcome = await run(++seed, kill)
    await check(seed)
    return outcome
  }
  const spans: number[] = []
  while (spans.length < 3) spans.push((await attempt({})).spanMs)
  const spanMs = spans.sort((a, b) => a - b)[1]!
  for (const kill of further) expect((await attempt(kill)).isCut).toBe(true)
  for (let step = 0; step < runs; step++) {
    // By turns from the beginning to the end, and anywhere in the step.
    let share = (step + (IS_LONG ? ((FIRST_SEED + step) * Math.SQRT2) % 1 : 0.5)) / runs
    let outcome = await attempt({ afterMs: spanMs * share })
    // The next operation may need fewer calls than the last, but none does without a first.
    for (; !outcome.isCut; share /= 2) {
      const atCall = 1 + Math.floor(outcome.calls * share)
      outcome = await attempt({ atCall })
      if (atCall === 1) expect(outcome.isCut).toBe(true)
    }
  }
}

it.concurrent.each(IS_LONG ? ['scan', 'commit', 'rollback', 'execution', 'ledgers'] : ['commit', 'ledgers'])(
  `finds an agreed root after each of ${RUNS} kills during %s`,
  (mode) =>
    withBox((box) =>
      killMany(
        RUNS,
        (seed, kill) => runChild(script(), [mode, box.dir, seed], kill),
        async (seed) => {
          // What was preserved needs no state directory, which is never synced.
          if (mode === 'ledgers' && seed % 2 === 0) fs.rmSync(box.stateDir, { recursive: true })
          await box.check([box.agreed])
          // Without the index everything is read again: what it said was true.
          if (seed % 5 === 0) fs.rmSync(path.join(box.metaDir, 'index'), { force: true })
        }
      )
    ),
  TIMEOUT_MS
)

it.concurrent.each([
  ['copy', RUNS],
  ['install', Math.ceil(RUNS / 2)]
] as const)(
  'finds an agreed root after each kill during %s (%d of them), and goes on from there',
  (mode, runs) =>
    withBox(async (box) => {
      const before = box.agreed
      const targets: string[] = []
      for (const which of [0, 1]) {
        const source = path.join(box.dir, `source${which}`)
        for (const seed of [30 + which, 31 + which, 32 + which]) changeFiles(source, seed)
        targets.push((await hashState(source)).root)
      }
      let last = before
      let resumed = 0
      await killMany(
        runs,
        (seed, kill) => runChild(script(), [mode, box.dir, seed], kill),
        async (seed) => {
          last = await box.check([targets[seed % 2]!, last])
          const fetched = path.join(box.metaDir, 'fetched/files')
          // Now and then the copy starts from scratch, else it would soon have nothing left to fetch.
          if (fs.existsSync(fetched)) resumed++
          if (seed % 3 === 0) fs.rmSync(path.join(box.metaDir, 'fetched'), { recursive: true, force: true })
        },
        // At least this one leaves fetched files to the next copy.
        [{ atPhase: 'applying' }]
      )
      expect(resumed).toBeGreaterThan(0)
    }),
  TIMEOUT_MS
)
