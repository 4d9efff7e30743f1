/** A whole check of such a program takes minutes, because the tracer answers each of its 100,000 reads of the clock. */
import { execFileSync } from 'node:child_process'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { nameEntropy } from '../../../src/cli/debug/check/adapters/entropy.ts'
import type { CheckReport } from '../../../src/cli/debug/check/report.ts'
import { makeTempDir } from '../../helpers/cluster.ts'
import { installed } from '../../helpers/devnet-talk.ts'
import { writeTree } from '../../helpers/trees.ts'

const SOURCE = 'package main\nimport ("crypto/rand"; "fmt")\nfunc main() { fmt.Println(rand.Text()) }'
const NAMED = [expect.stringMatching(/can take .* FIPS 140 mode.*"fips140=off"/)]

it("check names Go's FIPS mode, if a variable or the build turns that on", installed('go'), async () => {
  const dir = writeTree(await makeTempDir(), { 'plain.go': SOURCE, 'fips.go': `//go:debug fips140=on\n${SOURCE}` })
  for (const name of ['plain', 'fips']) execFileSync('go', ['build', `${name}.go`], { cwd: dir })
  const notesOf = async (name: string, ...settings: string[]) => {
    // Both machines may panic alike, which is no leak.
    const report = { ok: false, leaks: [], notes: [] } as unknown as CheckReport
    await nameEntropy(report, { name: 'stdio', options: {}, words: ['bin/app'] }, settings, undefined, join(dir, name))
    return report.notes
  }
  expect([await notesOf('plain', 'env=GODEBUG=fips140=on'), await notesOf('fips')]).toEqual([NAMED, NAMED])
  expect([await notesOf('plain'), await notesOf('fips', 'env=GODEBUG=fips140=off')]).toEqual([[], []])
})
