import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import type { BuildTarget } from '../../../src/cli/project/deploy-build.ts'
import { prepareProgram } from '../../../src/cli/project/prepare.ts'
import { makeTempDir } from '../../helpers/cluster.ts'
import { writeTree } from '../../helpers/trees.ts'

const TARGET = { network: 'id', recoveries: ['b', 'a'] }
const WRITES_BOTH =
  'cd "$HP_OUT" && mkdir bin public && echo "real $HP_NETWORK $HP_RECOVERIES" | tee bin/run public/page'

async function makeProject(deploybuild = WRITES_BOTH): Promise<string> {
  const builds = { build: ['sh', '-c', 'echo trial > bin/run'], deploybuild: ['sh', '-c', deploybuild] }
  const json = JSON.stringify({ binary: 'sh', binargs: ['bin/run'], ...builds })
  return await writeTree(await makeTempDir(), { 'contract.json': json, 'public/trial': 'trial\n' })
}

/** Returns a function that reads the program's files. */
async function prepare(path: string, target?: BuildTarget) {
  const { manifest, sourceOf } = await prepareProgram(path, { workDir: await makeTempDir(), ...(target && { target }) })
  return () => manifest.files.map((file) => `${file.path}: ${readFileSync(sourceOf(file.path), 'utf8').trim()}`)
}

it('lets the builds for development and for a network share no file, also if they run together', async () => {
  const project = await makeProject()
  const [trial, real] = await Promise.all([prepare(project), prepare(project, TARGET)])
  expect(trial()).toEqual(['bin/hp-public/trial: trial', 'bin/run: trial'])
  expect(real()).toEqual(['bin/hp-public/page: real id a,b', 'bin/run: real id a,b'])
})

it('never gives a network the build for development', async () => {
  const project = await makeProject('true')
  await prepare(project)
  await expect(prepare(project, TARGET)).rejects.toThrow('let it write into $HP_OUT/bin')
  for (const path of ['bin', 'bin/run'])
    await expect(prepare(join(project, path), TARGET)).rejects.toThrow('holds the build for development')
})
