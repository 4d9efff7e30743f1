import { execFileSync } from 'node:child_process'
import { cpSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { PACKAGE_DIR } from '../../src/base/util/package.js'
import { makeTempDir } from '../helpers/cluster.js'
import { IS_LONG } from '../helpers/long.js'
import { runMedian } from '../helpers/median-adversary.js'
import { needsLanguage } from '../helpers/projects.js'

const dir = await makeTempDir()
cpSync(join(PACKAGE_DIR, 'test/fixtures/median'), dir, { recursive: true })
cpSync(join(PACKAGE_DIR, 'dist/sdk/hp_contract.py'), join(dir, 'hp_contract.py'))
const goLibrary = readFileSync(join(PACKAGE_DIR, 'dist/sdk/hp.go'), 'utf8')
writeFileSync(join(dir, 'hp.go'), goLibrary.replace('package hp', 'package main'))

const traces = Array.from({ length: IS_LONG ? 2000 : 60 }, (_, seed) =>
  runMedian({
    seed,
    validators: seed % 10 > 0 ? 4 : 7,
    fault: seed % 7 > 0 ? 'lying' : 'dead',
    isTimely: seed % 3 === 0,
    isKnownAbsent: seed % 2 === 0
  })
).flat()

// The argument and the adversary's runs hold for a library that acts, step by step, as the one for Node.js does.
describe('under attack, the median', () => {
  for (const [language, tool, ...args] of [
    ['python', 'python3', '-B', 'replay.py'],
    ['go', 'go', 'run', 'replay.go', 'hp.go']
  ] as const) {
    it(`acts in ${language} as in Node.js`, needsLanguage(language), () => {
      const printed = execFileSync(tool, args, { cwd: dir, input: JSON.stringify(traces), maxBuffer: 2 ** 28 })
      expect(JSON.parse(String(printed))).toEqual(
        traces.map(({ said, steps, result }) => ({ said, wakes: steps.map(({ wakeMs }) => wakeMs), result }))
      )
    })
  }
})
