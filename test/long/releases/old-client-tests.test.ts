// The previous release's own client tests say how its library behaved. Programs rely on that, so today's library must pass them.

import { cp, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { PACKAGE_DIR } from '../../../src/base/util/package.ts'
import { makeTempDir } from '../../helpers/cluster.ts'
import { checkOut, hasCommit, installPackages, PREVIOUS_RELEASE } from '../../helpers/old-release.ts'
import { type Report, runOldTests } from '../../helpers/old-tests.ts'

/** Patterns for the names of tests that today's library fails on purpose. CHANGELOG.md names these changes. */
const CHANGED: string[] = []

const LIBRARY = join(PACKAGE_DIR, 'dist/client/node.js')
const SETTINGS = { include: ['test/{unit,integration}/client/*.test.ts'], server: { deps: { external: [LIBRARY] } } }

/** Runs the tests against the release's own server, with today's library in the place of the release's. */
async function runClientTests(commit: string, leftOut: string[]): Promise<Report> {
  const dir = await makeTempDir()
  checkOut(commit, ['src', 'test', 'templates', 'package.json', 'tsconfig.json'], dir, installPackages(commit))
  await writeFile(join(dir, 'src/client/node.ts'), `export * from ${JSON.stringify(LIBRARY)}\n`)
  for (const file of ['dist/program/hp-client.js', 'dist/program/hp-seal.js'])
    await cp(join(PACKAGE_DIR, file), join(dir, file))
  return await runOldTests(dir, SETTINGS, leftOut)
}

const { name, commit } = PREVIOUS_RELEASE

it(`today's client library passes the tests of ${name}`, { timeout: 600_000 }, async ({ skip }) => {
  skip(!hasCommit(commit), 'this copy has no git history')
  const files = (await runClientTests(commit, CHANGED)).testResults
  expect(files.filter(({ assertionResults }) => assertionResults.length === 0)).toEqual([])
  const tests = files.flatMap(({ assertionResults }) => assertionResults)
  expect(tests.filter(({ status }) => status === 'failed')).toEqual([])
  const skipped = tests.filter(({ status }) => status !== 'passed').map(({ fullName }) => fullName)
  expect(skipped.filter((title) => !CHANGED.some((pattern) => title.match(pattern)))).toEqual([])
  expect(tests.length).toBeGreaterThan(30)
})
