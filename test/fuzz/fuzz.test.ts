import { readdirSync } from 'node:fs'
import { beforeAll, expect, it } from 'vitest'
import { IS_LONG } from '../helpers/long.ts'
import { CORPUS_DIR, readCorpus } from './engine/corpus.ts'
import { Fuzzer } from './engine/fuzzer.ts'
import { TARGETS } from './targets/index.ts'

/** Mutated inputs, after the whole corpus. Enough to notice a fault that is easily met; `npm run fuzz` looks further. */
const EXECUTIONS = 200
const SEED = 20_260_101

// Most inputs end in an error, and capturing its stack costs more than parsing. `npm run fuzz` shows the stacks.
beforeAll(() => {
  const { stackTraceLimit } = Error
  Error.stackTraceLimit = 0
  return () => {
    Error.stackTraceLimit = stackTraceLimit
  }
})

// The corpus of backups takes as long as all other targets together.
for (const entry of TARGETS.filter(({ name }) => IS_LONG || name !== 'backup')) {
  it(`${entry.name}: ${entry.about}`, { timeout: 240_000 }, async () => {
    const count = Math.max(10, Math.round(EXECUTIONS * entry.share))
    const { executions, findings } = await Fuzzer.run(entry, { seed: SEED, count, coverage: null })
    const found = findings.map(
      ({ input, finding }) => `${finding.kind}: ${finding.message} for ${Buffer.from(input).toString('hex')}`
    )
    expect(found).toEqual([])
    expect(executions).toBeGreaterThanOrEqual(readCorpus(entry.name).length + count)
  })
}

it('has a name of its own for each target', () => {
  expect(new Set(TARGETS.map(({ name }) => name)).size).toBe(TARGETS.length)
})

it('every corpus belongs to a target, or nothing would run it', () => {
  const known = TARGETS.map(({ name }) => `${name}.txt`)
  expect(readdirSync(CORPUS_DIR).filter((file) => !known.includes(file))).toEqual([])
})
