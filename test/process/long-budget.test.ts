import { existsSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { loadConfig } from '../../src/config/index.js'
import { callCli } from '../helpers/call-cli.js'
import { runCli } from '../helpers/cli.js'
import { Cluster } from '../helpers/cluster.js'

// The original program's budget has never fitted, as release 0.4 allowed.
const cluster = await Cluster.start({ contract: 'echo.sh', nodes: 1, config: { binsettings: ['budget=60000'] } })
const { dir } = cluster.node(0)
const project = join(cluster.dir, 'project')
await callCli(['init', project, '--template', 'node'])
const file = join(project, 'contract.json')
const template = JSON.parse(readFileSync(file, 'utf8')) as object
const setKeys = (keys: object) => writeFileSync(file, JSON.stringify({ ...template, ...keys }))
const refusal = (text: RegExp) => ({ code: 1, stderr: expect.stringMatching(text) })

it('`new` and `dev` refuse a budget or timeout that is not below exectimeout, and can set that', async () => {
  const made = join(cluster.dir, 'made')
  const create = (...more: string[]) => callCli(['new', made, '--binary', project, ...more])
  setKeys({ budget: undefined, adapter: 'stdio', adapteroptions: { timeout: 20 } })
  expect(await create()).toMatchObject(refusal(/timeout of 20 s .*lower "timeout".*--exectimeout with at least 30501/))
  setKeys({ budget: 30_000 })
  const tooLong = refusal(/budget of 30000 ms is not below .*--exectimeout/)
  expect(await create()).toMatchObject(tooLong)
  expect(existsSync(made)).toBe(false)
  for (const once of [['--once'], []])
    expect(await runCli(['dev', project, ...once], undefined, '')).toMatchObject(tooLong)

  expect(await create('--exectimeout', '40000')).toMatchObject({ code: 0 })
  expect((await loadConfig(made)).consensus.execTimeoutMs).toBe(40_000)
  const developed = await runCli(['dev', project, '--once', '--nodes', '1', '--exectimeout', '40000'], undefined, 'a\n')
  expect(developed).toMatchObject({ code: 0 })
})

it('`deploy` and `config set` refuse it too, but let an operator go back to a program that has run', async () => {
  const deploy = (...words: string[]) => callCli(['deploy', dir, ...words])
  const setTimeLimit = (ms: number) => callCli(['config', 'set', dir, 'exectimeout', `${ms}`, '--wait', '200'])
  expect(await setTimeLimit(31_000)).toMatchObject({ code: 0 })
  setKeys({ budget: 31_000 })
  for (const more of [['--dry-run'], []])
    expect(await deploy(project, ...more)).toMatchObject(refusal(/budget of 31000 ms is not below .*config set/))
  setKeys({ budget: 20_000 })
  expect(await deploy(project, '--wait', '200')).toMatchObject({ code: 0 })
  expect(await setTimeLimit(20_000)).toMatchObject(refusal(/budget of 20000 ms .*choose at least 20001/))
  expect(await setTimeLimit(30_000)).toMatchObject({ code: 0 })
  expect(await deploy('previous', '--wait', '200')).toMatchObject({ code: 0 })
})
