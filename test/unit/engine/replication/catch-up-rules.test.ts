/** Each rule of the policy must have a scene that is clearly worse without it, and its page must have these figures. */
import { readFileSync } from 'node:fs'
import { stripTypeScriptTypes } from 'node:module'
import * as fc from 'fast-check'
import { expect, it } from 'vitest'
import { USUAL_BACKLOG } from '../../../../src/engine/api/status.ts'
import * as policy from '../../../../src/engine/replication/execution/catch-up-policy.ts'
import { type Figures, type Policy, play, type Scene } from './catch-up-model.ts'

const PAGE = readFileSync(
  new URL('../../../../src/engine/replication/execution/catch-up-policy.ts', import.meta.url),
  'utf8'
)
const HOUR_MS = 3_600_000

/** It copies when it is 16 ledgers behind, and waits five minutes after a failure. */
const BASELINE: Policy = {
  startAt: policy.startAt,
  decide: ({ retryAtMs }, { size, nowMs }) =>
    size > 16 && nowMs >= retryAtMs ? { type: 'copy', replayMs: 0 } : { type: 'execute' },
  step: (state, event, { size, nowMs }) =>
    event.type === 'tried' && event.costMs <= 50 && size >= event.sizeBefore
      ? { ...state, retryAtMs: nowMs + 300_000 }
      : state,
  isCopyTooSlow: () => false
}

function withChange(from: string, to: string): Promise<Policy> {
  expect(PAGE.split(from), from).toHaveLength(2)
  const source = PAGE.replace(from, to).replace(/^import .*$/m, `const USUAL_BACKLOG = ${USUAL_BACKLOG}`)
  return import(`data:text/javascript,${encodeURIComponent(stripTypeScriptTypes(source))}`)
}

const program = (startMs: number, ledgerMs: number) => (count: number) => ledgerMs + (count === 0 ? startMs : 0)

/** Half a minute of busy ledgers, a small state and a quick start. */
const SMALL: Scene = {
  ...{ periodMs: 400, missed: 75, inputs: 15, fetchMs: 10 },
  executionMs: program(300, 300),
  copyMs: () => 300
}

const RULES: { rule: string; change: [from: string, to: string]; scene: Scene; figure?: keyof Figures }[] = [
  {
    rule: 'Copy if the rest is long',
    change: ['size > USUAL_BACKLOG && isOver(state, size)', 'false'],
    scene: SMALL
  },
  {
    rule: 'Guess before the first turn',
    change: ['&& replayMs >', '&& !isStarting && replayMs >'],
    scene: { ...SMALL, executionMs: program(3000, 200) }
  },
  {
    rule: 'Missed ledgers go first',
    change: ['if (awaitsLedgers &&', 'if (false &&'],
    scene: { ...SMALL, missed: 150, executionMs: program(3000, 200) }
  },
  {
    rule: 'Only while they arrive fast',
    change: [' && nowMs < state.fetchUntilMs', ''],
    scene: { ...SMALL, lie: 100 }
  },
  {
    rule: 'Abort a slow copy',
    change: ['leftMs > 0 &&', 'false &&'],
    scene: { ...SMALL, executionMs: program(300, 200), copyMs: (ledgers) => Math.min(600_000, 4000 * ledgers) }
  },
  {
    rule: 'But not a young one',
    change: ['Math.max(replayMs / 4, POLICY.turnMs)', 'POLICY.turnMs'],
    scene: { ...SMALL, executionMs: program(300, 360), copyMs: (ledgers) => 200 * ledgers }
  },
  {
    rule: 'A start is no slow replay',
    change: ['turn.ms + Math.min(tookMs, state.startMs)', 'turn.ms + tookMs'],
    scene: { ...SMALL, executionMs: program(20_000, 100) }
  },
  {
    rule: 'A copy costs a start',
    change: ['turn.lastsMs + state.startMs', 'turn.lastsMs'],
    scene: { ...SMALL, executionMs: program(60_000, 250) }
  },
  {
    rule: 'A copy doubles the turn',
    change: ['doubledMs > POLICY.warmUpMs', 'true'],
    scene: { ...SMALL, executionMs: (count) => (count < 10 ? 900 : 300) }
  },
  {
    rule: 'Up to 16 s',
    change: ['doubledMs > POLICY.warmUpMs', 'false'],
    scene: { ...SMALL, executionMs: () => 900 },
    figure: 'lagMs'
  },
  {
    rule: 'Then turns are short again',
    change: ['? POLICY.turnMs : doubledMs', '? POLICY.warmUpMs : doubledMs'],
    scene: { ...SMALL, executionMs: () => 900 },
    figure: 'meanLagMs'
  },
  {
    rule: 'Until the next warm-up',
    change: ['copies % POLICY.warmUpEvery', 'copies'],
    scene: { ...SMALL, executionMs: (count, nowMs) => (count < 10 || nowMs < 600_000 ? 900 : 300) }
  },
  {
    rule: 'Any gain may be a help',
    change: ['isOnlyWay ?', 'false ?'],
    scene: { ...SMALL, executionMs: () => 900, copyMs: () => 30_000 },
    figure: 'lagMs'
  },
  {
    rule: 'Further if it has not helped',
    change: ['!hasHelped', 'false'],
    scene: { ...SMALL, executionMs: program(3000, 300), copyMs: () => 600_000 }
  },
  {
    rule: 'Up to 32 times its cost',
    change: ['POLICY.triesApart * (costMs + startMs)', 'Infinity'],
    scene: { ...SMALL, missed: 9000, copyMs: (_, nowMs) => (nowMs < 1_200_000 ? null : 300) }
  },
  {
    rule: 'Up to 2 minutes after a guess',
    change: ['isStarting ? 0 :', 'false ? 0 :'],
    scene: {
      ...SMALL,
      missed: 9000,
      inputs: 1,
      fetchMs: 1,
      executionMs: () => 360,
      copyMs: (ledgers, nowMs) => (nowMs < 20_000 ? 600_000 : 20 * ledgers)
    }
  },
  {
    rule: 'No gain ends the turn',
    change: ['turn.ms >= POLICY.patienceMs', 'false'],
    scene: {
      ...SMALL,
      missed: 3000,
      fetchMs: 1,
      inputs: 1,
      executionMs: () => 400,
      copyMs: (_, nowMs) => (nowMs < 400_000 ? HOUR_MS * 10 : 300)
    },
    figure: 'meanLagMs'
  },
  {
    rule: 'No gain halves the turn',
    change: ['isStalled ?', 'false ?'],
    scene: { ...SMALL, executionMs: () => 400, copyMs: (_, nowMs) => (nowMs < 10_000 ? 600_000 : 300) },
    figure: 'lagMs'
  }
]

const secondsOf = (ms: number): string => (Number.isFinite(ms) ? String(Math.round(ms / 1000)) : 'never')

it.for(RULES)('the rule "$rule" earns its place', async ({ rule, change, scene, figure = 'caughtUpMs' }) => {
  const figureOf = (each: Policy) => play(each, scene, HOUR_MS)[figure]
  const [own, without, baseline] = [figureOf(policy), figureOf(await withChange(...change)), figureOf(BASELINE)]
  const figures = [own, without, baseline].map(secondsOf)
  expect.soft(without).toBeGreaterThan(1.3 * own)
  const row = PAGE.split('\n').find((line) => line.startsWith(` *     ${rule}  `))
  expect(row?.split(/ +/).slice(-3)).toEqual(figures)
})

it('a node that executes faster than its network always arrives, whatever a start and a copy cost', async () => {
  const scenes = fc.record({
    missed: fc.integer({ min: 3, max: 500 }),
    periodMs: fc.constantFrom(30, 100, 400, 2000),
    /** The percentage of a period that an execution takes. */
    load: fc.integer({ min: 1, max: 95 }),
    startMs: fc.constantFrom(0, 300, 2000, 3000, 20_000),
    copyMs: fc.constantFrom(10, 500, 2500, 10_000, 600_000),
    copyMsPerLedger: fc.constantFrom(0, 5, 100, 2000),
    /** The program is needed by one in this many ledgers. */
    every: fc.constantFrom(1, 1, 2, 7),
    isRefused: fc.constantFrom(false, false, false, true)
  })
  const arrives = fc.property(scenes, ({ missed, periodMs, load, startMs, every, ...copy }) => {
    const share = load / 100
    const run = program(startMs, share * periodMs)
    const scene: Scene = {
      ...{ periodMs, missed, inputs: 1, fetchMs: 1 },
      executionMs: (count) => (count % every === 0 ? run(count) : 1),
      copyMs: (ledgers) => (copy.isRefused ? null : copy.copyMs + copy.copyMsPerLedger * ledgers)
    }
    const firstTryMs = Math.max(policy.POLICY.turnMs, missed * policy.POLICY.inputMs)
    // What a replay alone takes, after a start and a try of a copy by the first estimate.
    const replayMs = ((missed * share + every) * periodMs + startMs + firstTryMs) / (1 - share)
    expect(play(policy, scene, 10 * replayMs).caughtUpMs).toBeLessThan(10 * replayMs)
  })
  await fc.assert(arrives, { seed: 1, numRuns: 250 })
})
