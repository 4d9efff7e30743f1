import { createHash } from 'node:crypto'
import { cp, readFile, realpath, rename, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest'
import { createKeyPair } from '../../../src/base/crypto/index.ts'
import { HotPocketClient, QuorumClient } from '../../../src/client/node.ts'
import { adminRequest } from '../../../src/operator/admin-api/index.ts'
import { runCli } from '../../helpers/cli.ts'
import { Cluster } from '../../helpers/cluster.ts'
import { installLibrarySuite, LIBRARIES } from '../../helpers/library-suite.ts'
import { executeOnce, MISSING_LANGUAGES, needsLanguage } from '../../helpers/projects.ts'
import { findPython } from '../../helpers/python.ts'
import { PATIENCE_MS, waitUntil } from '../../helpers/wait.ts'

const programs = await installLibrarySuite()

/** A script's `python3` would be the system's, which may be too old for the library. */
const python = MISSING_LANGUAGES.has('python') ? null : await realpath(findPython())

const cluster = await Cluster.create({
  contract: 'switch.sh',
  config: { roundtime: 10_000, reads: 'on', readtimeout: 60_000, sandboxpaths: python ? [join(python, '../..')] : [] }
})
// A user's project brings no bytecode of the library.
const filter = (path: string) => !path.includes('__pycache__')
for (const { dir } of cluster.nodes) await cp(programs, join(dir, 'bin'), { recursive: true, filter })
await cluster.launchAll()
// An input closes the first ledger, which would otherwise take a whole round time.
await cluster
  .node(0)
  .waitFor('all validators', ({ sync, quorum }) => sync === 'synced' && quorum.present === 4, 3 * PATIENCE_MS)
const opener = await cluster.connect(0)
opener.send('\n')
await cluster.waitUntilReady()
await opener.close()
const urls = cluster.nodes.map((node) => node.userUrl)
const validators = cluster.nodes.map((node) => node.publicKey).sort()
const keyPair = createKeyPair()
const user = await HotPocketClient.connect(urls, { keyPair })
const twin = await HotPocketClient.connect(urls.slice(1), { keyPair })
afterAll(() => Promise.all([user.close(), twin.close()]))

/** Sends the requests together, which saves ledgers. An error becomes its message. */
const ask = (...requests: (string | object)[]) =>
  Promise.all(requests.map((request) => user.request(request).catch((error: Error) => `! ${error.message}`)))

const ODD_KEY = '../é 100%/\n'

for (const { language, interpreter, program } of LIBRARIES) {
  describe(`the contract library for ${language}`, needsLanguage(language), () => {
    const command = interpreter.map((word) => (word === 'python3' ? (python ?? word) : word))
    const argv = [...command, join(programs, program)]
    const own = (key: string) => `${language}/${key}`

    beforeAll(async () => {
      const seq = await cluster.newestSeq()
      for (const node of cluster.nodes)
        await node.waitFor(`ledger ${seq}`, ({ lastExecution }) => (lastExecution?.seq ?? 0) >= seq)
      for (const { dir } of cluster.nodes) {
        await writeFile(join(dir, 'bin/next'), `exec ${command.join(' ')} bin/${program}\n`)
        await rename(join(dir, 'bin/next'), join(dir, 'bin/command'))
      }
    })

    it('answers each whole message, also on two connections of one key', async () => {
      const payloads = ['', '\\n\\', '\x1ea request b\n', '\r', Array.from({ length: 256 }, (_, byte) => byte)].flatMap(
        (each) => [Buffer.from(each), Buffer.from([...Buffer.from(each), 1])]
      )
      const answers = payloads.map((payload, index) =>
        (index % 2 === 0 ? user : twin).request<Uint8Array>(Buffer.concat([Buffer.from('echo'), payload]))
      )
      expect((await Promise.all(answers)).map((bytes) => Buffer.from(bytes))).toEqual(payloads)
    })

    it('keeps values by key, in files that the other libraries read', async () => {
      const value = { list: [1, 'ü\n', null] }
      await ask(...[ODD_KEY, '😀', 'ｚ', 'gone'].map((key) => ['set', own(key), value]), ['set', 'alarm', 'set'])
      const answers = await ask(
        ['delete', own('gone')],
        ['get', own('gone')],
        ['keys', own('')],
        ['get', `node/${ODD_KEY}`],
        ['get', 'alarm'],
        ['set', 'k'.repeat(251), 1]
      )
      expect(answers).toEqual([
        null,
        null,
        [ODD_KEY, 'ｚ', '😀'].map(own),
        value,
        'rung',
        '! a key must be text of at most 250 bytes'
      ])
    })

    it('undoes a request that fails, and logs why', async () => {
      const messages: unknown[] = []
      onTestFinished(user.on('message', (message) => messages.push(message)))
      const key = own('kept')
      const answers = await ask(
        ['set', key, 1],
        ['refuse', key],
        ['crash', key],
        '{',
        ['get', key],
        ['send', user.publicKey, [7]],
        ['send', 'constructor', 1]
      )
      expect(answers).toEqual([
        null,
        '! no',
        '! the contract failed on this request',
        '! the message is not JSON',
        1,
        true,
        false
      ])
      expect(messages).toEqual([[7]])
      const readLogs = () =>
        Promise.all(cluster.nodes.map(({ dir }) => readFile(join(dir, 'log/contract.stderr.log'), 'utf8')))
      await waitUntil('a traceback', async () =>
        (await readLogs()).join().includes(language === 'go' ? 'suite.go' : program)
      )
    })

    it('has the agreed time and random numbers, which several nodes confirm', async () => {
      const sceptic = await QuorumClient.connect(urls)
      onTestFinished(() => sceptic.close())
      const [key, readOnly, time, hash, ...draws] = await sceptic.request<unknown[]>(['facts'])
      const draw = (n: number) =>
        Number(createHash('sha256').update(`${hash}:${n}`).digest().readBigUInt64BE() >> 11n) / 2 ** 53
      expect([key, readOnly, draws]).toEqual([sceptic.publicKey, false, [draw(0), draw(1)]])
      expect(Math.abs(Number(time) - Date.now() / 1000)).toBeLessThan(600)
      expect(await sceptic.read(['get', own('kept')])).toBe(1)
    })

    it('talks on the party line', async () => {
      const long = 'x'.repeat(100_000)
      const talk = () =>
        ask(
          ['everybody'],
          ['quorum', validators[0], long],
          ['quorum', validators.slice(2).join(), 1],
          ['quorum', '', long + long],
          ['chat', '', 'hi'],
          // The fourth validator has no number, and learns the result all the same.
          ['median', '', Object.fromEntries([2.5, 1e9, -1].map((number, index) => [validators[index], number]))],
          ['median', '', {}]
        )
      // A starved validator may miss a round, which a user then repeats.
      await expect
        .poll(talk, { timeout: 2 * PATIENCE_MS })
        .toEqual([
          validators.map((key) => [key, key]),
          long,
          '! no quorum of validators said the same',
          '! too much for the party line',
          [['hi', 'hi', 'hi', 'hi'], null],
          2.5,
          '! the validators agreed on no number'
        ])
    })

    if (language !== 'go') {
      it('collects the values that the contract accepts', async () => {
        const long = '€'.repeat(20_000)
        expect(await user.request(['collect', validators[0], long])).toEqual(
          Object.fromEntries(validators.slice(1).map((key) => [key, key + long]))
        )
      })
    }

    it('answers reads, which change nothing', async () => {
      expect(await user.read('echo\n\x1e\n')).toEqual(Uint8Array.of(10, 30, 10))
      await expect(user.read(['set', 'a', 1])).rejects.toMatchObject({
        code: 'contract_error',
        message: 'a read cannot change the state'
      })
      await expect(user.read(['everybody'])).rejects.toThrow('a read has no party line')
    })

    it('lets no user spoil the ledger for the others', async () => {
      const inputs = [
        '["crash","a"]\n\x1e1 request ["set","a"',
        `["large","",${8 << 20}]\n`,
        'echo1\n'.repeat(5000),
        '["keys",""]\necho{"hotpocket":'
      ]
      expect(await executeOnce(argv, inputs)).toEqual([
        'error: the contract failed on this request\n\x1e1 error malformed frame\n',
        'error: the answer is too large\n',
        `${'1\n'.repeat(4096)}error: too many messages in one ledger\n`,
        '[]\n\x1e- bytes {"hotpocket":\n'
      ])
    })

    it('takes and refuses the same JSON as the other libraries', async () => {
      const deepest = `${'['.repeat(127)}"<&>\\"[[\\\\"${']'.repeat(127)}`
      const inputs = [deepest, `[${deepest}]`, '1e999'].map((value) => `["set","a",${value}]\n`)
      expect(await executeOnce(argv, [...inputs, '["get","a"]\n'])).toEqual([
        '',
        'error: the message is nested too deeply\n',
        expect.stringMatching(/^error: /),
        `${deepest}\n`
      ])
    })

    it('leaves the stream alone in raw mode', async () => {
      expect(await executeOnce([...argv, 'raw'], ['echo a\n\x1eb\n', ''])).toEqual([' a\n\x1eb\n', ''])
    })
  })
}

it('`client` sends lines, requests and reads', async () => {
  const client = (...args: string[]) => runCli(['client', urls[0] as string, '--timeout', '60', ...args])
  const seq = await cluster.newestSeq()
  const sending = client('--send', '["set","cli","a\\nb"]', '--send', '["get","cli"]')
  // An input without an output is settled by the next ledger, which this request brings about early.
  await cluster.waitUntil('the first line', async () => {
    const ledgers = await adminRequest(cluster.node(0).dir, '/v1/ledgers?count=100')
    return ledgers.some((ledger) => ledger.seq > seq && ledger.inputs > 0)
  })
  await ask('echo')
  expect(await sending).toMatchObject({ code: 0, stdout: 'a\nb\n' })
  expect(await client('--read', '["keys","cli"]')).toMatchObject({ code: 0, stdout: '["cli"]\n' })
  expect(await client('--request', 'echo1\n2', '--request', '["refuse","a"]')).toEqual({
    code: 3,
    stdout: '1\n2\n',
    stderr: 'stopped at request 2 of 2: do not repeat those before it, which have run\nhp-p2p: no\n'
  })
})
