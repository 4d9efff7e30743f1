/** Every command that sends or verifies requests, against the table "Exit codes" of docs/clients.md. */
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { callCli } from '../../helpers/call-cli.ts'
import { type CliResult, runCli } from '../../helpers/cli.ts'
import { startCounters } from '../../helpers/counter-cluster.ts'

const cluster = await startCounters(
  { nodes: 2, config: { binsettings: ['resident=true', 'budget=60000'], exectimeout: 300_000 } },
  'scenes.mjs'
)
const url = cluster.node(0).userUrl
const network = (await cluster.node(0).waitFor('its id', () => true)).fullNetworkId as string
let files = 0
const newFile = () => join(cluster.dir, `file-${files++}`)
const each = (flag: string, messages: string[]) => messages.flatMap((message) => [flag, message])
const client = (timeoutS: number, args: string[], lines: string[] = []) =>
  runCli(['client', url, '--timeout', `${timeoutS}`, ...args], undefined, lines.join('\n'))

type Command = (messages: string[], timeoutS: number) => Promise<CliResult>

const COMMANDS: Record<string, Command> = {
  '--request': (messages, timeoutS) => client(timeoutS, each('--request', messages)),
  '--request --agree': (messages, timeoutS) => client(timeoutS, ['--agree', '1', ...each('--request', messages)]),
  '--send': (messages, timeoutS) => client(timeoutS, each('--send', messages)),
  '--send --network': (messages, timeoutS) => client(timeoutS, ['--network', network, ...each('--send', messages)]),
  '--lines': (messages, timeoutS) => client(timeoutS, ['--lines'], messages),
  '--lines --network': (messages, timeoutS) => client(timeoutS, ['--network', network, '--lines'], messages),
  async '--outcome'(messages, timeoutS) {
    const file = newFile()
    await client(timeoutS, [...each('--request', messages), '--ticket', file])
    return await client(timeoutS, ['--outcome', file])
  },
  async verify(messages, timeoutS) {
    const file = newFile()
    await client(timeoutS, [...each('--request', messages), '--receipt', file])
    return await runCli(['verify', file, '--network', network])
  }
}

async function codesOf(messages: string[], timeoutS = 100) {
  const codes: Record<string, number> = {}
  for (const [name, run] of Object.entries(COMMANDS)) codes[name] = (await run(messages, timeoutS)).code
  return codes
}

const everywhere = (code: number) => Object.fromEntries(Object.keys(COMMANDS).map((name) => [name, code]))

const ROWS = [
  { name: 'done', messages: ['add sum', 'answer nothing'], code: 0 },
  { name: 'refused', messages: ['refuse'], code: 1 },
  { name: 'partly done', messages: ['add sum', 'refuse'], code: 3 }
]

it.for(ROWS)('gives $code when $name', { timeout: 600_000 }, async ({ messages, code }) => {
  expect(await codesOf(messages)).toEqual(everywhere(code))
})

it('gives the same for lines that are piped into devnet', { timeout: 900_000 }, async () => {
  const project = newFile()
  await callCli(['init', project, '--template', 'node'])
  const contract = readFileSync(new URL('../../fixtures/clients/scenes.mjs', import.meta.url))
  writeFileSync(join(project, 'bin/contract.mjs'), contract)
  for (const { messages, code } of ROWS) {
    const args = ['devnet', '--contract', project, '--nodes', '1', '--timeout', '120']
    const { stdout, ...rest } = await runCli(args, 280_000, messages.join('\n'))
    expect({ ...rest, lines: stdout.split('node.log\n').at(-1)?.match(/\n/g)?.length }).toMatchObject({
      code,
      lines: messages.length
    })
  }
})

it.for(ROWS)('gives $code for `--once` when $name', { timeout: 600_000 }, async ({ messages, code }) => {
  const project = newFile()
  await callCli(['init', project, '--template', 'node'])
  const contract = readFileSync(new URL('../../fixtures/clients/scenes.mjs', import.meta.url))
  writeFileSync(join(project, 'bin/contract.mjs'), contract)
  const manifest = join(project, 'contract.json')
  // `devnet --once` fails for a sample without an answer.
  const sample = messages.filter((message) => message !== 'answer nothing')
  writeFileSync(manifest, JSON.stringify({ ...JSON.parse(readFileSync(manifest, 'utf8')), sample }))
  const once = ['--once', '--nodes', '1']
  expect(await runCli(['dev', project, ...once], 280_000, messages.join('\n'))).toMatchObject({ code })
  expect(await runCli(['devnet', '--contract', project, '--timeout', '120', ...once], 280_000)).toMatchObject({ code })
})

it('keeps an earlier receipt, which does not pass for that of a later request', { timeout: 300_000 }, async () => {
  const file = newFile()
  for (const name of ['text', 'digits', 'json']) await client(100, ['--request', `answer ${name}`, '--receipt', file])
  const requestsIn = async (path: string) =>
    (await callCli(['verify', path, '--network', network])).stdout.match(/answer (text|digits|json)/g)
  expect([await requestsIn(`${file}.1`), await requestsIn(`${file}.2`), await requestsIn(file)]).toEqual([
    ['answer text'],
    ['answer digits'],
    ['answer json']
  ])
})

it('gives 3 when in doubt, as the requests run once the quorum is back', { timeout: 900_000 }, async () => {
  await cluster.node(1).stop()
  expect(await codesOf(['add late'], 2)).toEqual(everywhere(3))
  expect((await client(2, ['--lines'], ['add sum', 'add sum'])).stdout).toMatch(/^(error: in doubt: .*\n){2}$/)
  await cluster.node(1).start()
  await cluster.waitUntil(
    'a late request',
    async () => Number((await client(100, ['--request', 'get late'])).stdout) > 0
  )
})
