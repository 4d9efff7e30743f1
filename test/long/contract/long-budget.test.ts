import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { loadConfig } from '../../../src/config/index.ts'
import { callCli } from '../../helpers/call-cli.ts'
import { runCli } from '../../helpers/cli.ts'
import { Cluster } from '../../helpers/cluster.ts'

const cluster = await Cluster.start({ contract: 'echo.sh', nodes: 1 })
const { dir } = cluster.node(0)
const project = join(cluster.dir, 'project')
await callCli(['init', project, '--template', 'node'])
const file = join(project, 'contract.json')
const template = JSON.parse(readFileSync(file, 'utf8')) as object
const setKeys = (keys: object) => writeFileSync(file, JSON.stringify({ ...template, ...keys }))
const warning = (text: RegExp) => ({ code: 0, stderr: expect.stringMatching(text) })

it('`new` and `dev` warn of a budget or timeout that is not below exectimeout, and can set that', async () => {
  const create = (name: string, ...more: string[]) =>
    callCli(['new', join(cluster.dir, name), '--binary', project, ...more])
  setKeys({ budget: undefined, adapter: 'stdio', adapteroptions: { timeout: 20 } })
  expect(await create('a')).toMatchObject(
    warning(/timeout of 20 s .*lower "timeout".*--exectimeout with at least 30501/)
  )
  setKeys({ budget: 30_000 })
  const tooLong = warning(/budget of 30000 ms is not below .*--exectimeout/)
  expect(await create('b')).toMatchObject(tooLong)
  expect(await runCli(['dev', project, '--once', '--nodes', '1'], undefined, 'get\n')).toMatchObject(tooLong)

  expect((await create('c', '--exectimeout', '40000')).stderr).not.toContain('budget')
  expect((await loadConfig(join(cluster.dir, 'c'))).consensus.execTimeoutMs).toBe(40_000)
})

it('`deploy` and `config set` warn of it too', async () => {
  setKeys({ budget: 31_000 })
  for (const more of [['--dry-run'], ['--wait', '200']])
    expect(await callCli(['deploy', dir, project, ...more])).toMatchObject(
      warning(/budget of 31000 ms is not below .*config set/)
    )
  const { code, stdout, stderr } = await callCli(['config', 'set', dir, 'exectimeout', '20000', '--wait', '200'])
  expect([code, stdout + stderr]).toEqual([0, expect.stringMatching(/budget of 31000 ms .*choose at least 31001/)])
})
