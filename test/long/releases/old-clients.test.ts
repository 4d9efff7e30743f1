// Users update their clients last. So the previous release's clients must pass their own tests against today's node.

import { copyFile, readFile, rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { PACKAGE_DIR } from '../../../src/base/util/package.ts'
import { makeTempDir } from '../../helpers/cluster.ts'
import { MAIN } from '../../helpers/node-process.ts'
import { buildRelease, checkOut, hasCommit, PREVIOUS_RELEASE } from '../../helpers/old-release.ts'
import { runOldTests } from '../../helpers/old-tests.ts'

/** The files in which the library, the Python client and the command meet real nodes. */
const FILES = ['signed-clients', 'never-back-in-time', 'events', 'files', 'moving-user', 'outcomes', 'scripted-user']
const SETTINGS = { include: [`test/{process,long}/**/{${FILES}}.test.ts`], testTimeout: 240_000, hookTimeout: 240_000 }
/**
 * `dev` starts nodes of its own release. The worker needs the client's package, which `buildRelease` does not make.
 */
const LEFT_OUT = ['`dev` shows the events', "the manual's worker"]

/** Builds a release, and lets its tests start today's program wherever they start a node. */
async function prepare(commit: string): Promise<string> {
  const dir = await makeTempDir()
  checkOut(commit, ['test', 'examples', 'templates', 'protocols'], dir)
  await rm(join(dir, 'node_modules'))
  buildRelease(commit, dir)
  // `buildRelease` leaves out the contract library, which belongs to the node's side.
  await copyFile(join(PACKAGE_DIR, 'dist/sdk/contract.js'), join(dir, 'dist/sdk/contract.js'))
  const helper = join(dir, 'test/helpers/node-process.ts')
  const source = await readFile(helper, 'utf8')
  expect(source).toContain('  main = MAIN')
  await writeFile(helper, source.replace('  main = MAIN', `  main = ${JSON.stringify(MAIN)}`))
  return dir
}

const { name, commit } = PREVIOUS_RELEASE

it(`the clients of ${name} pass their tests against today's node`, { timeout: 1_800_000 }, async ({ skip }) => {
  skip(!hasCommit(commit), 'this copy has no git history')
  const files = (await runOldTests(await prepare(commit), SETTINGS, LEFT_OUT)).testResults
  expect(files.map(({ message }) => message)).toEqual(FILES.map(() => ''))
  const tests = files.flatMap(({ assertionResults }) => assertionResults)
  expect(tests.filter(({ status }) => status === 'failed')).toEqual([])
  expect(tests.filter(({ status }) => status === 'passed').length).toBeGreaterThan(15)
})
