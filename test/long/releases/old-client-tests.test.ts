// Each release's own client tests say how its library behaved. Programs rely on that, so today's library must pass them.

import { existsSync } from 'node:fs'
import { cp, readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { PACKAGE_DIR } from '../../../src/base/util/package.js'
import { makeTempDir } from '../../helpers/cluster.js'
import { checkOut, hasCommit, installPackages, OLD_RELEASES } from '../../helpers/old-release.js'
import { type Report, runOldTests } from '../../helpers/old-tests.js'

/** A pattern for each test that today's library fails on purpose. The pages on updating and compatibility name these changes. */
const CHANGED: Record<string, string[]> = {
  // These demand the errors with which 0.3 broke programs of 0.2.
  'release 0.3': [
    "keep to the node's size and rate",
    'in the options . key: .* is named',
    'in the options . networkId: .* is named'
  ],
  // Its browser answers no sign-in, from which a new passkey's key now comes. Today's test of that name has one.
  'release 0.6': ['never replaces a passkey of the same name']
}

const LIBRARY = join(PACKAGE_DIR, 'dist/client/node.js')
const SETTINGS = { include: ['test/{unit,integration}/client/*.test.ts'], server: { deps: { external: [LIBRARY] } } }

/** Runs the tests against the release's own server, with today's library in the place of the release's. */
async function runClientTests(commit: string, leftOut: string[]): Promise<Report> {
  const dir = await makeTempDir()
  // Release 0.1 has no templates, and git refuses a path that does not exist.
  const templates = commit === OLD_RELEASES[0]?.commit ? [] : ['templates']
  checkOut(commit, ['src', 'test', ...templates, 'package.json', 'tsconfig.json'], dir, installPackages(commit))
  await writeFile(join(dir, 'src/client/node.ts'), `export * from ${JSON.stringify(LIBRARY)}\n`)
  for (const file of ['dist/program/hp-client.js', 'dist/program/hp-seal.js'])
    await cp(join(PACKAGE_DIR, file), join(dir, file))
  // http:// names a node today, so the tests' example of a wrong scheme would be looked up.
  for (const file of ['unit', 'integration'].map((tier) => join(dir, `test/${tier}/client/client.test.ts`)))
    if (existsSync(file)) await writeFile(file, (await readFile(file, 'utf8')).replace("'http://x'", "'ftp://x'"))
  return await runOldTests(dir, SETTINGS, leftOut)
}

for (const { name, commit } of OLD_RELEASES) {
  it(`today's client library passes the tests of ${name}`, { timeout: 600_000 }, async ({ skip }) => {
    skip(!hasCommit(commit), 'this copy has no git history')
    const changed = CHANGED[name] ?? []
    const files = (await runClientTests(commit, changed)).testResults
    expect(files.filter(({ assertionResults }) => assertionResults.length === 0)).toEqual([])
    const tests = files.flatMap(({ assertionResults }) => assertionResults)
    expect(tests.filter(({ status }) => status === 'failed')).toEqual([])
    expect(tests.filter(({ status }) => status !== 'passed')).toHaveLength(changed.length)
    expect(tests.length).toBeGreaterThan(30)
  })
}
