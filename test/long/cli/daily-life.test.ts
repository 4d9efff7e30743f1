import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { closeSync, cpSync, fstatSync, openSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import { callCli } from '../../helpers/call-cli.ts'
import { Cluster } from '../../helpers/cluster.ts'
import { MAIN } from '../../helpers/node-process.ts'
import { waitUntil } from '../../helpers/wait.ts'

it('a service logs to the journal and to its file, is followed, and is stopped', async () => {
  const cluster = await Cluster.create({ nodes: 1, contract: 'echo.sh' })
  const { dir } = cluster.node(0)
  const journalPath = join(cluster.dir, 'journal')
  const journal = openSync(journalPath, 'a')
  const { dev, ino } = fstatSync(journal)
  const env = { ...process.env, HP_P2P_DIR: dir, JOURNAL_STREAM: `${dev}:${ino}` }
  const follower = spawn(process.execPath, [MAIN, 'logs', '--follow'], { env })
  const node = spawn(process.execPath, [MAIN, 'run'], { env, stdio: ['ignore', journal, journal] })
  const exited = once(node, 'exit')
  closeSync(journal)
  onTestFinished(() => {
    for (const child of [follower, node]) child.kill('SIGKILL')
  })
  let followed = ''
  follower.stdout.on('data', (chunk) => {
    followed += chunk
  })
  await waitUntil('the start', () =>
    /^node {3}\| [\d-]{10} [\d:]{8} info {2}the node runs as validator/m.test(followed)
  )
  writeFileSync(join(dir, 'log', 'contract.stderr.log'), '\x1b[2Jcleared\n')
  await waitUntil("the contract's line", () => followed.includes('stderr | \\x1b[2Jcleared\n'))

  // A copy of the directory has the same process id, but no node.
  const copy = join(cluster.dir, 'copy')
  for (const file of ['cfg/hp.cfg', 'hist/node.pid']) cpSync(join(dir, file), join(copy, file))
  expect((await callCli(['stop', copy])).stdout).toMatch(/^No node runs/)
  expect(await callCli(['stop', dir])).toMatchObject({ code: 0, stdout: expect.stringContaining('has stopped') })
  expect(await exited).toEqual([0, null])
  expect((await callCli(['stop', dir])).code).toBe(0)

  expect(readFileSync(journalPath, 'utf8')).toMatch(/^<6>the node runs as validator/m)
  expect((await callCli(['logs', dir, '--node'])).stdout).toMatch(/^\S+ \S+ info {2}stopped$/m)
  expect((await callCli(['logs', dir, '--node', '--level', 'warn'])).stdout).not.toContain(' info ')
})

it('a node that hangs is killed only with --force', async () => {
  const node = (await Cluster.start({ nodes: 1, contract: 'echo.sh' })).node(0)
  process.kill(node.pid, 'SIGSTOP')
  const stop = ['stop', node.dir, '--timeout', '0.1']
  expect(await callCli(stop)).toMatchObject({ code: 1, stderr: expect.stringContaining('--force kills it') })
  expect((await callCli([...stop, '--force'])).code).toBe(0)
  expect(await node.exited).toBe('SIGKILL')
  // This node's stdout is its log file, which must not get each line twice.
  expect(readFileSync(node.logPath, 'utf8').match(/the node runs as/g)).toHaveLength(1)
})
