import type { Plot, Rule } from './plot.ts'

const [ALL, REST] = [0b111, 0b110]
const rule = (
  cue: Rule['cue'],
  kind: Rule['kind'],
  to: number,
  draft: Rule['draft'],
  rest: Partial<Rule> = {}
): Rule => ({
  ...{ cue, kind, to, draft, value: 'leading', hint: 'true', afterMs: 0 },
  ...rest
})
const CAST = { place: 2, victim: 2, accuses: true, omits: true, carries: false, prelude: [] }
const NAMING: Rule[] = [
  rule('begun', 'proposal', ALL, 'personal'),
  rule('begun', 'candidate', ALL, 'fresh'),
  rule('begun', 'votes', ALL, 'fresh', { value: 'nil' })
]

/** A winning plot for each mutant. The searches take minutes, so they are left to `npm run sim mutants`. */
export const WINNERS: Record<string, Plot> = {
  'false hints': {
    ...CAST,
    main: {
      answers: ['stall', 'stall', 'stall'],
      rules: [
        rule('begun', 'proposal', ALL, 'stale'),
        rule('begun', 'proposal', ALL, 'personal'),
        rule('begun', 'candidate', ALL, 'personal', { value: 'unknown', hint: 'lacking' }),
        rule('last prevote', 'prevote', ALL, 'personal', { value: 'each', hint: 'lacking' })
      ]
    }
  },
  'used-up quota': {
    ...CAST,
    prelude: [
      { length: 36, answers: ['refuse', 'serve', 'refuse'], rules: NAMING },
      { length: 36, answers: ['refuse', 'refuse', 'serve'], rules: NAMING },
      {
        length: 4,
        answers: ['refuse', 'refuse', 'refuse'],
        rules: (['proposal', 'candidate', 'prevote'] as const).map((kind) =>
          rule('begun', kind, kind === 'proposal' ? REST : ALL, 'common')
        )
      }
    ],
    main: { answers: ['refuse', 'refuse', 'refuse'], rules: [] }
  },
  'vetoed removal': {
    ...CAST,
    victim: 0,
    main: {
      answers: ['serve', 'refuse', 'serve'],
      rules: [
        rule('begun', 'candidate', ALL, 'common'),
        rule('first prevote', 'precommit', ALL, 'fresh', { value: 'own', hint: 'lacking' }),
        rule('first prevote', 'votes', REST, 'personal'),
        rule('begun', 'proposal', 0b010, 'fresh'),
        rule('begun', 'proposal', ALL, 'common')
      ]
    }
  }
}
