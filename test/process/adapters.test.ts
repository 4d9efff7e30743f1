import { execFileSync, spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { cpSync, readFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { createInterface } from 'node:readline'
import { describe, expect, it, onTestFinished } from 'vitest'
import { encodeRequestBatch } from '../../src/codec/request-batch.js'
import { createKeyPair, Signer, toHex } from '../../src/crypto/index.js'
import { runCli } from '../helpers/cli.js'
import { makeTempDir } from '../helpers/cluster.js'
import { ONLY_LONG } from '../helpers/long.js'
import { needs } from '../helpers/needs.js'
import { MAIN } from '../helpers/node-process.js'
import { readSample } from '../helpers/samples.js'
import { writeTree } from '../helpers/trees.js'
import { waitUntil } from '../helpers/wait.js'

const installed = (name: string) => needs(name, spawnSync('sh', ['-c', `command -v ${name}`]).status === 0)
const onlyLong = (name: string) => (ONLY_LONG.skip ? ONLY_LONG : installed(name))
const SERVER = resolve('test/fixtures/web-server.cjs')

/** Sends lines to a devnet, and returns the answers. */
async function talkToDevnet(options: string[], lines: string[], nodes = 1): Promise<string[]> {
  const command = ['devnet', '-n', String(nodes), '--timeout', '120', ...options]
  const { code, stdout, stderr } = await runCli(command, 300_000, `${lines.join('\n')}\n`)
  expect(code, stderr).toBe(0)
  return (stdout.split('node.log\n').at(-1) as string).split('\n').slice(0, -1)
}

const talk = (args: string[], lines: string[], nodes = 1) => talkToDevnet(['--contract', ...args], lines, nodes)

describe('the stdio adapter', () => {
  it('runs bc', installed('bc'), async () => {
    expect(await talk(['bc', '--adapter', 'stdio'], ['2^70'])).toEqual(['1180591620717411303424'])
  })

  it('runs the example with sqlite3, and undoes a message that fails', installed('sqlite3'), async () => {
    const lines = ['CREATE TABLE t(a)', 'INSERT INTO t VALUES (1); oops', '.shell id', 'SELECT count(*) AS n FROM t']
    const failed = 'error: the program exited with 1'
    expect(await talk(['sql'], lines)).toEqual(['', failed, failed, '[{"n":0}]'])
  })

  it("runs the README's session with sqlite3 as printed", installed('sqlite3'), async () => {
    const [command = '', , ...session] = (await readSample('README.md', 'hp-p2p')).trimEnd().split('\n')
    const words = command.replace('$ npm run demo -- ', '').match(/'[^']*'|\S+/g) ?? []
    const typed = session.filter((line) => line.startsWith('> ')).map((line) => line.slice(2))
    const printed = session.filter((line) => !line.startsWith('> '))
    expect(printed).not.toEqual([])
    expect(
      await talkToDevnet(
        words.map((word) => word.replaceAll("'", '')),
        typed
      )
    ).toEqual(printed)
  })

  it('runs jq with arguments', onlyLong('jq'), async () => {
    const args = ['jq', '--adapter', 'stdio', '--binargs', `-c '{sum: add, key: (env.HP_USER | length)}'`]
    expect(await talk(args, ['[1, 2]'])).toEqual(['{"sum":3,"key":64}'])
  })

  it('runs a jar', onlyLong('javac'), async () => {
    const main = 'public static void main(String[] args) throws Exception { System.in.transferTo(System.out); }'
    const cwd = writeTree(await makeTempDir(), { 'Echo.java': `public class Echo { ${main} }` })
    execFileSync('sh', ['-c', 'javac Echo.java && jar cfe echo.jar Echo Echo.class'], { cwd })
    expect(await talk([join(cwd, 'echo.jar'), '--adapter', 'stdio'], ['hello'])).toEqual(['hello'])
  })

  it('runs a WASI module, with files, time and random numbers that two nodes agree on', onlyLong('go'), async () => {
    const source = `package main
      import ("fmt"; "math/rand"; "os"; "time")
      func main() {
        old, _ := os.ReadFile("log")
        os.WriteFile("log", append(old, 'x'), 0644)
        fmt.Println(len(old), time.Now().UnixNano(), rand.Int())
      }`
    const cwd = writeTree(await makeTempDir(), { 'main.go': source })
    execFileSync('sh', ['-c', 'GOOS=wasip1 GOARCH=wasm go build -o app.wasm main.go'], { cwd })
    const answers = await talk([join(cwd, 'app.wasm'), '--adapter', 'stdio'], ['a', 'b'], 2)
    expect(answers).toEqual([0, 1].map((count) => expect.stringMatching(`^${count} \\d{19} \\d+$`)))
  })

  it('is reached by the curl line of devnet', async () => {
    const args = [MAIN, 'devnet', '-n', '1', '--adapter', 'stdio', '--contract', 'cat']
    const devnet = spawn(process.execPath, args, { stdio: ['ignore', 'pipe', 'ignore'] })
    const ended = once(devnet, 'exit')
    try {
      let printed = ''
      for await (const chunk of devnet.stdout.iterator({ destroyOnReturn: false })) {
        printed += chunk
        if (printed.includes('/v1/request')) break
      }
      const [, body = '', url = ''] = /curl --data-binary (\S+) (\S+)/.exec(printed) ?? []
      expect(await (await fetch(url, { method: 'POST', body })).text()).toBe('hello')
    } finally {
      devnet.kill()
      await ended
    }
  })

  it('gets the hints of a check that passes, and short lines of one that fails', async () => {
    const folder = writeTree(await makeTempDir(), {
      lenient: `#!/bin/sh\necho "No module named 'humanize'" >&2\n`,
      minified: `#!/bin/sh\necho ${'x'.repeat(2000)} >&2\nexit 1\n`
    })
    const check = (name: string) => runCli(['check', join(folder, name), '--rounds', '1'])
    expect(await check('lenient')).toMatchObject({ code: 0, stderr: expect.stringContaining('pip install') })
    expect((await check('minified')).stdout).toMatch(/^ +x{400}…$/m)
  })

  it('is suggested for a program that answers nothing', async () => {
    const folder = writeTree(await makeTempDir(), { mute: '#!/bin/sh\n' })
    expect((await runCli(['check', join(folder, 'mute'), '--rounds', '1'])).stderr).toContain('`--adapter stdio`')
    const { stderr } = await runCli(['devnet', '-n', '1', '--once', '--contract', join(folder, 'mute')])
    expect(stderr).toContain('`--adapter stdio`')
  })
})

describe('the http adapter', () => {
  it('replicates a web server, and serves it at the port of each node', async () => {
    const json = { adapter: 'http', adapteroptions: { timeout: 20 }, binary: 'node', binargs: ['bin/server.cjs'] }
    const project = writeTree(await makeTempDir(), { 'contract.json': JSON.stringify(json) })
    cpSync(SERVER, join(project, 'bin/server.cjs'))
    const devnet = spawn(process.execPath, [MAIN, 'devnet', '-n', '2', '--json', '--contract', project])
    onTestFinished(async () => void (devnet.kill() && (await once(devnet, 'close'))))
    let printed = ''
    for await (const line of createInterface(devnet.stdout)) {
      printed += line
      if (/^\S*}$/.test(line)) break
    }
    const nodes: { userUrl: string; dir: string }[] = JSON.parse(printed).nodes
    const [one, other] = nodes.map(({ userUrl }) => userUrl.replace('ws', 'http'))
    const seenBy = async (response: Response) =>
      (await response.json()) as { notes: string; headers: Record<string, string> }

    const posted = await fetch(`${one}/notes`, {
      method: 'POST',
      body: 'one',
      headers: { 'Hp-Time': '1', Hp_User: 'x' }
    })
    expect(posted.headers.getSetCookie()).toEqual(['a=1', 'b=2'])
    const { headers } = await seenBy(posted)
    expect(headers).toMatchObject({ 'hp-user': expect.stringMatching(/^\w{64}$/), 'hp-request': '1' })
    expect([headers['hp-time']?.length, headers.hp_user]).toEqual([10, undefined])
    const standIn = headers['x-forwarded-for']
    expect(standIn).toMatch(/^24[0-7]\.(?!0\.0\.0$)/)
    expect((await seenBy(await fetch(`${one}/`))).headers['x-forwarded-for']).toBe(standIn)

    // A caller who leaves does not cost a restart of the server for reads.
    const leaving = new AbortController()
    const left = fetch(`${one}/slow`, { signal: leaving.signal }).catch(() => {})
    const logs = join(nodes[0]?.dir ?? '', 'log/reads/1/contract.stderr.log')
    await waitUntil('the slow read', () => readFileSync(logs, 'utf8').includes('slow begins'))
    leaving.abort()
    await left
    await waitUntil('its end', () => readFileSync(logs, 'utf8').includes('slow ends'))

    expect((await fetch(`${one}/crash`, { method: 'POST', body: 'lost' })).status).toBe(502)
    expect((await seenBy(await fetch(`${one}/`))).notes).toBe('one')
    const cookie = `a=${'b'.repeat(16_384)}`
    const listed = await seenBy(await fetch(`${one}/`, { method: 'PROPFIND', headers: { cookie } }))
    expect(listed).toMatchObject({ notes: 'one', headers: { cookie, 'hp-readonly': '1' } })
    // A read that writes goes through a ledger, once. The other node's next request shows that.
    expect(await seenBy(await fetch(`${one}/`, { method: 'REPORT', body: '?' }))).toMatchObject({ notes: 'one?' })
    const made = await seenBy(await fetch(`${other}/`, { method: 'MKCALENDAR' }))
    expect(made).toMatchObject({ notes: 'one?', headers: { 'hp-request': '1' } })

    const { network, timeMs } = (await (await fetch(`${other}/v1/info`)).json()) as { network: string; timeMs: number }
    const batch = { networkId: network, expiryMs: timeMs + 120_000, nonce: new Uint8Array(16), isRaw: false }
    const body = encodeRequestBatch({ ...batch, messages: [Buffer.from('PUT /notes two')] })
    const signer = new Signer(createKeyPair())
    const credentials = { 'HP-User': signer.publicKey, 'HP-Signature': toHex(signer.sign(body)) }
    for (const url of [other, one]) {
      const seen = await seenBy(
        await fetch(`${url}/notes`, { method: 'PUT', body: Buffer.from(body), headers: credentials })
      )
      expect(seen).toMatchObject({ notes: 'one?two', headers: { 'hp-user': signer.publicKey } })
    }
    const read = await seenBy(await fetch(`${other}/`))
    expect(read).toMatchObject({ notes: 'one?two', headers: { 'hp-readonly': '1' } })

    // Each attempt has another boundary, and each node another Host.
    const key = { 'Idempotency-Key': `${Math.floor(Date.now() / 1000)}-0123456789abcdef` }
    const order = (url: string | undefined, item: string, more = {}) => {
      const form = new FormData()
      form.set('item', item)
      return fetch(`${url}/notes`, { method: 'POST', body: form, headers: { ...key, ...more } })
    }
    const attempts = [...(await Promise.all([order(one, 'chair'), order(other, 'chair')])), await order(one, 'chair')]
    for (const attempt of attempts) expect((await seenBy(attempt)).notes.match(/chair/g)).toHaveLength(1)
    for (const changed of [await order(one, 'table'), await order(other, 'chair', { Authorization: 'Bearer other' })])
      expect([changed.status, await changed.json()]).toMatchObject([422, { error: 'key_reused' }])
    expect((await seenBy(await fetch(`${one}/`))).notes.match(/chair|table/g)).toEqual(['chair'])
  })

  it('has a remedy for a server that counts in memory', ONLY_LONG, async () => {
    const args = [SERVER, '--adapter', 'http', '--rounds', '1', '--input', 'POST /served']
    expect((await runCli(['check', ...args], 600_000)).stdout).toContain('a node restarts the server at any time')
  })

  it('runs the example with Flask', onlyLong('pip3'), async () => {
    const answers = await talk(['notes'], ['POST /notes {"text": "milk"}', 'GET /notes'], 2)
    expect(answers.join('\n')).toMatch(/^HTTP 201.*HTTP 200.*"text":"milk"/s)
  })
})
