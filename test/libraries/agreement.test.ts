import { execFileSync } from 'node:child_process'
import { cpSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { PACKAGE_DIR } from '../../src/base/util/package.ts'
import { type Plan, runCollect, runMedian } from '../helpers/agreement-adversary.ts'
import { makeTempDir } from '../helpers/cluster.ts'
import { IS_LONG } from '../helpers/long.ts'
import { needsLanguage } from '../helpers/projects.ts'

const dir = await makeTempDir()
cpSync(join(PACKAGE_DIR, 'test/fixtures/agreement'), dir, { recursive: true })
cpSync(join(PACKAGE_DIR, 'dist/sdk/hp_contract.py'), join(dir, 'hp_contract.py'))
const goLibrary = readFileSync(join(PACKAGE_DIR, 'dist/sdk/hp.go'), 'utf8')
writeFileSync(join(dir, 'hp.go'), goLibrary.replace('package hp', 'package main'))

const plans = Array.from(
  { length: IS_LONG ? 2000 : 60 },
  (_, seed): Plan => ({
    seed,
    validators: seed % 10 > 0 ? 4 : 7,
    fault: seed % 7 > 0 ? 'lying' : 'dead',
    isTimely: seed % 3 === 0,
    isKnownAbsent: seed % 2 === 0
  })
)

// The argument and the adversary's runs hold for a library that acts, step by step, as the one for Node.js does.
describe('under attack', () => {
  for (const [call, language, tool, ...args] of [
    ['median', 'python', 'python3', '-B', 'replay.py', 'median'],
    ['collect', 'python', 'python3', '-B', 'replay.py', 'collect'],
    ['median', 'go', 'go', 'run', 'replay.go', 'hp.go']
  ] as const) {
    it(`${call} acts in ${language} as in Node.js`, needsLanguage(language), () => {
      // The library for Go does not agree on refusals.
      const all =
        language === 'go' ? plans : plans.map((plan) => ({ ...plan, unusable: Math.max(0, (plan.seed % 5) - 2) }))
      const traces = call === 'median' ? all.flatMap(runMedian) : all.slice(0, 500).flatMap(runCollect)
      const printed = execFileSync(tool, args, { cwd: dir, input: JSON.stringify(traces), maxBuffer: 2 ** 28 })
      expect(JSON.parse(String(printed))).toEqual(
        traces.map(({ said, steps, result }) => ({ said, wakes: steps.map(({ wakeMs }) => wakeMs), result }))
      )
    })
  }
})
