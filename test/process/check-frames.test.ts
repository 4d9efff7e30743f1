import { join } from 'node:path'
import { expect, it } from 'vitest'
import { callCli } from '../helpers/call-cli.js'
import { makeTempDir } from '../helpers/cluster.js'
import { writeFiles } from '../unit/debug/helpers.js'

it('check sends frames to a contract that answers them, so an input of two lines stays one request', async () => {
  const project = join(await makeTempDir(), 'project')
  await callCli(['init', project])
  const program = `import { serve } from './hp-contract.mjs'
    await serve((request) => (request.json().crashes ? process.exit(3) : "ok"))`
  writeFiles(project, { 'bin/contract.mjs': program })
  const inputs = ['--input', '{}', '--input', '{\n"crashes": true}']
  const { code, stdout } = await callCli(['check', project, '--rounds', '1', ...inputs])
  expect([code, stdout]).toEqual([1, expect.stringMatching(/^ledger 2 \(input 2\) failed/)])
}, 300_000)
