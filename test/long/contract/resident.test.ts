import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it, onTestFinished } from 'vitest'
import { HotPocketClient } from '../../../src/client/node.ts'
import { adminRequest } from '../../../src/operator/admin-api/index.ts'
import { callCli } from '../../helpers/call-cli.ts'
import { runCli } from '../../helpers/cli.ts'
import { Cluster, makeTempDir } from '../../helpers/cluster.ts'
import { HOST } from '../../helpers/ports.ts'
import { isAlive, until } from '../../unit/contract/helpers.ts'

const project = await makeTempDir()
await runCli(['init', project])
const cluster = await Cluster.start({ nodes: 1, contract: 'release.sh', config: { sandbox: 'off', reads: 'on' } })
const node = cluster.node(0)

function writeContract(code: string): void {
  writeFileSync(join(project, 'bin/contract.mjs'), `import { serve } from './hp-contract.mjs'\n${code}`)
}

async function deploy(version: number): Promise<void> {
  writeContract(`serve(
    ({ text }, { state }) => {
      if (text === 'exit') process.exit(3)
      if (text === 'slow') return new Promise((resolve) => setTimeout(resolve, 400, text))
      if (text.startsWith('echo')) return text
      return text === 'pid' ? process.pid : 'program ${version} on state ' + state.get('version')
    },
    { onLedger: ({ state }) => state.set('version', ${version}) })`)
  expect(await callCli(['deploy', node.dir, project, '--wait', '200'])).toMatchObject({ code: 0 })
}

async function connect(): Promise<HotPocketClient> {
  const client = await HotPocketClient.connect(`ws://${HOST}:${node.ports.pubport}`)
  onTestFinished(() => client.close())
  return client
}

describe('a resident program', { timeout: 300_000 }, () => {
  it('serves no read before its first ledger', async () => {
    await deploy(1)
    const client = await connect()
    const seen = new Set<unknown>([await client.read('version')])
    const reading = async () => {
      while (!seen.has('program 2 on state 2')) seen.add(await client.read('version'))
    }
    await Promise.all([deploy(2), reading(), reading()])
    expect([...seen]).toEqual(['program 1 on state 1', 'program 2 on state 2'])
  })

  it('gives each of many reads its own answer, beside one that fails and one that is slow', async () => {
    const clients = [await connect(), await connect(), await connect()]
    for (const odd of ['echo', 'echo', 'exit', 'slow']) {
      const texts = Array.from({ length: 150 }, (_, index) => (index === 100 ? odd : `echo ${index}`))
      const answers = texts.map((text, index) => clients[index % 3]?.read(text).catch(({ code }) => code))
      expect(await Promise.all(answers)).toEqual(texts.map((text) => (text === 'exit' ? 'read_failed' : text)))
    }
  })

  it("leaves replay's shell to its user", async () => {
    const client = await connect()
    await client.request('version')
    const { lastExecution } = await adminRequest(node.dir, '/v1/status')
    const seq = lastExecution?.seq as number
    await cluster.waitUntil('the next ledger', async () => (await adminRequest(node.dir, '/v1/status')).seq > seq)
    const commands = 'run-contract; sleep 1; echo still here\n'
    const { stdout } = await runCli(['replay', node.dir, '--seq', `${seq}`, '--shell'], undefined, commands)
    expect(stdout).toContain(`still here\nledger ${seq} gave the agreed result`)
  })

  it('ends with a node that is killed while it stands still', async () => {
    const client = await connect()
    const pid = await client.read<number>('pid')
    expect(isAlive(pid)).toBe(true)
    await node.kill()
    await until(() => !isAlive(pid))
  })

  it('that remembers a ledger is reported by `dev --once`', async () => {
    writeContract('let count = 0; serve(() => ++count)')
    const { stderr } = await runCli(['dev', project, '--once'], undefined, 'a\nb\nc\n')
    expect(stderr).toContain('node4: this node was outvoted')
  })
})

describe('a resident program with a cache', { timeout: 300_000 }, () => {
  const prices = (read: string) => `let price
    serve(({ text }, { state, readOnly }) => {
      if (text === 'get') return ${read}
      state.set('price', Number(text))
      return (price = Number(text))
    })`
  const CACHED = prices(`(price ??= state.get('price', 0))`)
  const check = () => callCli(['check', project, '--rounds', '1', '--input', '5', '--input', 'get'])

  it('fails `check` if a write outdates what reads answer', async () => {
    writeContract(CACHED)
    const { code, stdout } = await check()
    expect(stdout).toMatch(/a read depends on: what a resident .*running: .*0.*restarted: .*5.*remedy: take values/s)
    expect(code).toBe(1)
  })

  it('passes `check` if reads take the value from the state, even if they tell the time', async () => {
    writeContract(prices(`[state.get('price', 0), readOnly ? Date.now() : 0]`))
    expect(await check()).toMatchObject({ code: 0 })
  })

  it('is reported by `dev` when a read gives an outdated value', async () => {
    writeContract(CACHED)
    // A program that starts anew at a full five minutes has no outdated value just then.
    const lines = '1\n/read get\n2\n/read get\n3\n/read get\n4\n/read get\n'
    const { stderr } = await runCli(['dev', project, '--once', '--nodes', '1'], undefined, lines)
    expect(stderr).toMatch(/node1: a read depends on: what a resident program remembers of an earlier state/)
  })
})
