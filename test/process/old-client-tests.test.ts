// Each release's own client tests say how its library behaved. Programs rely on that, so today's library must pass them.
import { execFile } from 'node:child_process'
import { readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { expect, it } from 'vitest'
import { PACKAGE_DIR } from '../../src/base/package.js'
import { makeTempDir } from '../helpers/cluster.js'
import { checkOut, hasCommit, OLD_RELEASES } from '../helpers/old-release.js'

/** A pattern for each test that today's library fails on purpose. docs/updating.md names these changes. */
const CHANGED: Record<string, string[]> = {
  // These demand the errors with which 0.3 broke programs of 0.2.
  'release 0.3': [
    "keep to the node's size and rate",
    'in the options . key: .* is named',
    'in the options . networkId: .* is named'
  ]
}

interface Report {
  testResults: {
    message: string
    assertionResults: { fullName: string; status: string; failureMessages: string[] }[]
  }[]
}

const LIBRARY = join(PACKAGE_DIR, 'dist/client/node.js')
const CONFIG = {
  test: {
    include: ['test/unit/client/*.test.ts'],
    testTimeout: 60_000,
    maxWorkers: 1,
    isolate: false,
    server: { deps: { external: [LIBRARY] } }
  }
}

/** Runs the tests against the release's own server, with today's library in the place of the release's. */
async function runClientTests(commit: string, leftOut: string[]): Promise<Report> {
  const dir = await makeTempDir()
  checkOut(commit, ['src', 'test', 'package.json', 'tsconfig.json'], dir)
  await writeFile(join(dir, 'src/client/node.ts'), `export * from ${JSON.stringify(LIBRARY)}\n`)
  await writeFile(
    join(dir, 'vitest.config.mjs'),
    `export default ${JSON.stringify({ ...CONFIG, cacheDir: 'cache' })}\n`
  )
  const args = [
    join(PACKAGE_DIR, 'node_modules/vitest/vitest.mjs'),
    'run',
    '--reporter=json',
    '--outputFile=report.json'
  ]
  if (leftOut.length > 0) args.push('--testNamePattern', `^(?!.*(${leftOut.join('|')}))`)
  // A failing test ends the run with an error too, and then the report says more.
  const ended: unknown = await promisify(execFile)(process.execPath, args, { cwd: dir }).catch((error) => error)
  return JSON.parse(await readFile(join(dir, 'report.json'), 'utf8').catch(() => Promise.reject(ended))) as Report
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
