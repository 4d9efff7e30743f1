// A node reads the options of the adapter in force, such as `maxbody`, whichever release has deployed it.
import { join } from 'node:path'
import { expect, it } from 'vitest'
import * as today from '../../../src/adapters/arguments.ts'
import type { AdaptedCommand } from '../../../src/adapters/options.ts'
import { makeTempDir } from '../../helpers/cluster.ts'
import { needs } from '../../helpers/needs.ts'
import { checkOut, hasCommit, PREVIOUS_RELEASE } from '../../helpers/old-release.ts'

const NEEDS_HISTORY = needs('the git history', hasCommit(PREVIOUS_RELEASE.commit))
const OPTIONS = {
  ...{ maxbody: 8, requests: 40, verbatim: false, entropy: false, stdout: false, keepreader: true },
  ...{ writes: ['/*', '!/a'], reads: ['/b'], disposable: ['größe/'], local: ['bin/log/'], data: ['bin/db'] }
}

it("this release and the previous one read each other's adapter options", NEEDS_HISTORY, async () => {
  const dir = await makeTempDir()
  checkOut(PREVIOUS_RELEASE.commit, ['src', 'package.json'], dir)
  const previous: typeof today = await import(join(dir, 'src/adapters/arguments.ts'))
  const subcommands = Array.from({ length: 200 }, (_, at) => `remote add,${at}`)
  for (const options of [OPTIONS, { disposable: [] }]) {
    const command: AdaptedCommand = { name: 'http', options: { ...options, subcommands }, words: ['app'] }
    expect(today.parseArguments(previous.toArguments(command))).toEqual(command)
    // Only the adapter itself needs the subcommands.
    expect(previous.parseArguments(today.toArguments(command))?.options).toMatchObject(options)
  }
  const quick: AdaptedCommand = {
    name: 'http',
    options: { maxbody: 8, keepreader: 'sqlite', localproxy: true },
    words: ['app']
  }
  expect(today.parseArguments(today.toArguments(quick))).toEqual(quick)
  expect(previous.parseArguments(today.toArguments(quick))).toEqual(quick)
})
