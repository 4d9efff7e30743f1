import { readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import { HotPocketClient, type SubscribeOptions } from '../../../src/client/node.ts'
import { adminRequest } from '../../../src/operator/admin-api/index.ts'
import { callCli } from '../../helpers/call-cli.ts'
import { runCli } from '../../helpers/cli.ts'
import { Cluster, makeTempDir } from '../../helpers/cluster.ts'
import { readSample } from '../../helpers/samples.ts'
import { waitUntil } from '../../helpers/wait.ts'

const cluster = await Cluster.start({
  nodes: 1,
  observers: 1,
  contract: 'shell.sh',
  config: { reads: 'on', readtimeout: 60_000, listeners: 4 }
})
const [validator, observer] = [cluster.node(0), cluster.node(1)]
const sender = await cluster.connect(0)

/** A script for the contract, which stores a number and emits it. */
const count = (number: number, end = '') =>
  `[[ $list =~ events\\":\\ ([0-9]+) ]]; echo 'count ${number}' >&\${BASH_REMATCH[1]}; printf ${number} >state/count; ${end} echo ok`

async function follow(urls: string[], options: SubscribeOptions = {}, seen: unknown[] = []) {
  const client = await HotPocketClient.connect(urls, { minDelayMs: 20 })
  onTestFinished(() => client.close())
  const events = await client.subscribe('count', options)
  void (async () => {
    for await (const { value } of events) seen.push(value)
  })().catch((error: unknown) => seen.push(error))
  const until = (last: number) => waitUntil(`the event ${last}`, () => seen.includes(last) && seen)
  return { client, until }
}

it("an observer's subscribers get each agreed event once, also across its crash, and are in no ledger", async () => {
  const patient = await follow([observer.userUrl])
  const moving = await follow([observer.userUrl, validator.userUrl])
  await sender.ask(count(1))
  await Promise.all([patient.until(1), moving.until(1)])
  await waitUntil('a ledger with the sender alone', async () => {
    return (await adminRequest(validator.dir, '/v1/ledgers/latest')).users === 1
  })
  await observer.kill()
  await sender.ask(count(2))
  sender.send(count(99, 'exit 1;'))
  await sender.waitForNotice('execution_failed')
  await sender.ask(count(3))
  await observer.start()
  await sender.ask(count(4))
  expect(await Promise.all([patient.until(4), moving.until(4)])).toEqual([
    [1, 2, 3, 4],
    [1, 2, 3, 4]
  ])
})

it('a subscription goes on from the state that its read saw, while ledgers close', async () => {
  await sender.ask(count(10))
  const sending = (async () => {
    for (let number = 11; number < 20; number++) await sender.ask(count(number))
  })()
  const seen: unknown[] = []
  const options = { read: 'cat state/count', onState: (state: unknown) => seen.push(Number(state)) }
  const { until } = await follow([validator.userUrl], options, seen)
  await sending
  await sender.ask(count(20))
  expect(await until(20)).toEqual(seen.map((_, index) => 21 - seen.length + index))
})

it('the command line and HTTP give the same events from a cursor', async () => {
  const cursor = String(await cluster.newestSeq())
  await sender.ask(count(30))
  const flags = ['--subscribe', 'co*', '--cursor', cursor, '--count', '1', '--timeout', '60']
  expect(await runCli(['client', observer.userUrl, ...flags])).toMatchObject({ code: 0, stdout: 'count 30\n' })
  const response = await fetch(`${validator.userUrl.replace('ws', 'http')}/v1/events`, {
    headers: { 'Last-Event-ID': cursor }
  })
  let text = ''
  for await (const chunk of response.body ?? []) {
    text += Buffer.from(chunk)
    if (/"value":.*\n/.test(text)) break
  }
  expect(text).toContain('"topic":"count","value":30,')
})

it("an observer's users are told when `listeners` has no place for them", async () => {
  const users = await Promise.all(Array.from({ length: 5 }, () => cluster.connect(1)))
  const isTold = async () => {
    // The notice takes three ledgers, and a quiet network closes them only for inputs.
    await sender.ask('echo ok')
    return users.some(({ notices }) => notices.some(({ notice }) => notice === 'not_listening'))
  }
  await waitUntil('a notice', isTold, { everyMs: 500 })
  await Promise.all(users.map((user) => user.close()))
})

it("`dev` shows the events of the manual's contract once they are public, and until then says why not", async () => {
  const dir = await makeTempDir()
  await runCli(['init', dir])
  await writeFile(join(dir, 'bin/contract.mjs'), await readSample('docs/events.md', 'Emit'))
  const runDev = () => runCli(['dev', dir, '--once', '--nodes', '1'], undefined, 'count\nget\n')
  expect(await runDev()).toMatchObject({
    code: 0,
    stdout: '1\n1\n',
    stderr: expect.stringMatching(/note: only integrations get the events on counter\/added.*"publicevents"/)
  })
  const json = join(dir, 'contract.json')
  await writeFile(json, JSON.stringify({ ...JSON.parse(await readFile(json, 'utf8')), publicevents: ['counter/*'] }))
  expect((await runDev()).stderr).toMatch(/event counter\/added \{"by":"\w{64}","total":\d\}/)
})

it("`check` finds events that differ, in the protocol's sample with a clock", async () => {
  const program = join(await makeTempDir(), 'tick.sh')
  const sample = await readSample('protocols/events.md', 'Emitting')
  await writeFile(program, sample.replace('bash"}', `'$(date +%s%N)'"}`), { mode: 0o755 })
  const { stdout } = await callCli(['check', program, '--rounds', '1', '--input', 'a', '--json'])
  expect(JSON.parse(stdout).leaks[0].differences[0].what).toBe('the list of events')
})
