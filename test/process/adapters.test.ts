import { spawn } from 'node:child_process'
import { randomUUID } from 'node:crypto'
import { once } from 'node:events'
import { cpSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { describe, expect, it, onTestFinished } from 'vitest'
import { encodeRequestBatch } from '../../src/base/codec/request-batch.ts'
import { createKeyPair, Signer, toHex } from '../../src/base/crypto/index.ts'
import { runCli } from '../helpers/cli.ts'
import { makeTempDir } from '../helpers/cluster.ts'
import { installed, SERVER, talk, talkToDevnet } from '../helpers/devnet-talk.ts'
import { fetchPatiently } from '../helpers/fetch-patiently.ts'
import { MAIN } from '../helpers/node-process.ts'
import { readSample } from '../helpers/samples.ts'
import { writeTree } from '../helpers/trees.ts'
import { waitUntil } from '../helpers/wait.ts'

describe('the stdio adapter', () => {
  it('runs the example with sqlite3, and undoes a message that fails', installed('sqlite3'), async () => {
    const lines = ['CREATE TABLE t(a)', 'INSERT INTO t VALUES (1); oops', '.shell id', 'SELECT count(*) AS n FROM t']
    const failed = 'error: the program exited with 1'
    expect(await talk(['sql'], lines)).toEqual(['', failed, failed, '[{"n":0}]'])
  })

  it("runs the README's session with sqlite3 as printed", installed('sqlite3'), async () => {
    const [command = '', , ...session] = (await readSample('README.md', 'Unmodified programs')).trimEnd().split('\n')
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

  it('is reached by the curl line of devnet, and gets the bytes that a user sends by any way', async () => {
    const args = [MAIN, 'devnet', '-n', '1', '--adapter', 'stdio', '--contract', 'base64']
    const devnet = spawn(process.execPath, args, { stdio: ['ignore', 'pipe', 'ignore'] })
    const ended = once(devnet, 'exit')
    try {
      let printed = ''
      for await (const chunk of devnet.stdout.iterator({ destroyOnReturn: false })) {
        printed += chunk
        if (printed.includes('/v1/request')) break
      }
      const [, body = '', url = ''] = /curl --data-binary (\S+) (\S+)/.exec(printed) ?? []
      const answerTo = (text: string) => `${btoa(text)}\n`
      for (const route of [url, url.replace(/request$/, 'read')])
        for (const text of [body, 'abc\n'])
          expect(await (await fetchPatiently(route, { method: 'POST', body: text })).text()).toBe(answerTo(text))
      const client = async (flags: string[], piped?: string) => {
        const words = ['client', `ws://${new URL(url).host}`, '--timeout', '60', ...flags]
        const { stdout, stderr } = await runCli(words, undefined, piped)
        return stdout || stderr
      }
      expect(await client(['--request', 'abc'])).toBe(answerTo('abc'))
      expect(await client(['--send', 'abc'])).toBe(answerTo('abc\n'))
      expect(await client(['--lines'], 'a\nb\r\nc')).toBe(['a\n', 'b\r\n', 'c'].map(answerTo).join(''))
    } finally {
      devnet.kill()
      await ended
    }
  })
})

describe('the http adapter', () => {
  it('replicates a web server, and serves it at the port of each node', async () => {
    const adapteroptions = { timeout: 20, keepreader: 'sqlite' }
    const json = { adapter: 'http', adapteroptions, binary: 'node', binargs: ['bin/server.cjs'] }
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

    const posted = await fetchPatiently(`${one}/notes`, {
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
    expect((await seenBy(await fetchPatiently(`${one}/`))).headers['x-forwarded-for']).toBe(standIn)

    // A caller who leaves does not cost a restart of the server for reads.
    const leaving = new AbortController()
    const left = fetchPatiently(`${one}/slow`, { signal: leaving.signal }).catch(() => {})
    const logs = join(nodes[0]?.dir ?? '', 'log/reads/1/contract.stderr.log')
    await waitUntil('the slow read', () => readFileSync(logs, 'utf8').includes('slow begins'))
    leaving.abort()
    await left
    await waitUntil('its end', () => readFileSync(logs, 'utf8').includes('slow ends'))

    expect((await fetchPatiently(`${one}/crash`, { method: 'POST', body: 'lost' })).status).toBe(502)
    expect((await seenBy(await fetchPatiently(`${one}/`))).notes).toBe('one')
    const cookie = `a=${'b'.repeat(16_384)}`
    const listed = await seenBy(await fetchPatiently(`${one}/`, { method: 'PROPFIND', headers: { cookie } }))
    expect(listed).toMatchObject({ notes: 'one', headers: { cookie, 'hp-readonly': '1' } })
    // A read that writes goes through a ledger, once. The other node's next request shows that.
    expect(await seenBy(await fetchPatiently(`${one}/`, { method: 'REPORT', body: '?' }))).toMatchObject({
      notes: 'one?'
    })
    const made = await seenBy(await fetchPatiently(`${other}/`, { method: 'MKCALENDAR' }))
    expect(made).toMatchObject({ notes: 'one?', headers: { 'hp-request': '1' } })

    const { network, timeMs } = (await (await fetchPatiently(`${other}/v1/info`)).json()) as {
      network: string
      timeMs: number
    }
    const batch = { networkId: network, expiryMs: timeMs + 120_000, nonce: new Uint8Array(16), isRaw: false }
    const body = encodeRequestBatch({ ...batch, messages: [Buffer.from('PUT /notes two')] })
    const signer = new Signer(createKeyPair())
    const credentials = { 'HP-User': signer.publicKey, 'HP-Signature': toHex(signer.sign(body)) }
    for (const url of [other, one]) {
      const seen = await seenBy(
        await fetchPatiently(`${url}/notes`, { method: 'PUT', body: Buffer.from(body), headers: credentials })
      )
      expect(seen).toMatchObject({ notes: 'one?two', headers: { 'hp-user': signer.publicKey } })
    }
    const read = await seenBy(await fetchPatiently(`${other}/`))
    expect(read).toMatchObject({ notes: 'one?two', headers: { 'hp-readonly': '1' } })

    // Each attempt has another boundary, and each node another Host.
    const key = { 'Idempotency-Key': `${Math.floor(Date.now() / 1000)}-0123456789abcdef` }
    const order = (url: string | undefined, item: string, more = {}) => {
      const form = new FormData()
      form.set('item', item)
      return fetchPatiently(`${url}/notes`, { method: 'POST', body: form, headers: { ...key, ...more } })
    }
    const attempts = [...(await Promise.all([order(one, 'chair'), order(other, 'chair')])), await order(one, 'chair')]
    for (const attempt of attempts) expect((await seenBy(attempt)).notes.match(/chair/g)).toHaveLength(1)
    for (const changed of [await order(one, 'table'), await order(other, 'chair', { Authorization: 'Bearer other' })])
      expect([changed.status, await changed.json()]).toMatchObject([422, { error: 'key_reused' }])
    expect((await seenBy(await fetchPatiently(`${one}/`))).notes.match(/chair|table/g)).toEqual(['chair'])

    const uuid = { 'Idempotency-Key': randomUUID() }
    for (const url of [one, other])
      expect((await seenBy(await order(url, 'lamp', uuid))).notes.match(/lamp/g)).toHaveLength(1)
  })
})
