// A value comes back as it was stored, or is refused. The tests compare texts, because JSON.parse would hide a loss.
import { existsSync, mkdirSync, readdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { makeTempDir } from '../helpers/cluster.ts'
import { ContractDriver, installLibrarySuite, LIBRARIES } from '../helpers/library-suite.ts'
import { MISSING_LANGUAGES, needsLanguage } from '../helpers/projects.ts'
import { waitUntil } from '../helpers/wait.ts'

const programs = await installLibrarySuite()
const FAILED = '! the contract failed on this request'
const NOT_UTF8 = '! the message is not UTF-8'
const INTEGERS = '[9007199254740993,-9223372036854775809,1000000000000000000,1152921504606847000,1152921504606846976]'

async function makeState(files: Record<string, string | Buffer> = {}): Promise<string> {
  const dir = await makeTempDir()
  mkdirSync(join(dir, 'state'))
  for (const [path, content] of Object.entries(files)) {
    mkdirSync(join(dir, 'state', path, '..'), { recursive: true })
    writeFileSync(join(dir, 'state', path), content)
  }
  return dir
}

const startIn = (dir: string, { interpreter, program }: (typeof LIBRARIES)[number], ...args: string[]) =>
  new ContractDriver(dir, [...interpreter, join(programs, program), ...args], true)

async function say(contract: ContractDriver, ...messages: (string | Buffer)[]): Promise<string[]> {
  return (await contract.send(messages)).map(({ kind, payload }) => `${kind === 'error' ? '! ' : ''}${payload}`)
}

const logs = (contract: ContractDriver, text: string) => waitUntil(text, () => contract.log.includes(text))

for (const library of LIBRARIES) {
  const { language } = library
  describe(`values in the library for ${language}`, needsLanguage(language), () => {
    const start = async (files?: Record<string, string | Buffer>) => startIn(await makeState(files), library)

    it('keeps every digit of an integer in messages, the state, answers and events', async () => {
      const contract = await start()
      for (const value of [INTEGERS, `{"a":{"__proto__":${'9'.repeat(4300)}},"b":"\\" 9007199254740993 \\\\"}`]) {
        const answers = await say(contract, `["set","a",${value}]`, `["emit","t",${value}]`, '["range","",{}]')
        expect([answers[2], contract.events]).toEqual([`[[["a",${value}]],null]`, `t ${value}\n`])
        expect(await say(contract, '["get","a"]')).toEqual([value])
      }
    })

    it('refuses a number that it cannot hold', async () => {
      const numbers = ['1e999', '-1E+309', `${'9'.repeat(400)}.5`, '9'.repeat(4301)]
      const answers = await say(await start(), ...numbers.map((number) => `["set","a",${number}]`), '["keys","1e999"]')
      expect(answers).toEqual([...numbers.map(() => '! the message has a number that is too large'), '[]'])
    })

    it("gives the language's own values back, or refuses them", async () => {
      const expected = {
        integers: 'true',
        bytes: language === 'python' ? FAILED : 'true',
        keys: language === 'python' ? FAILED : 'true',
        ...(language === 'go' && { methods: 'true', mixed: FAILED, embedded: FAILED, latin: '! a text is not UTF-8' }),
        ...(language === 'python' && { frozen: FAILED }),
        hidden: FAILED,
        huge: FAILED,
        broken: language === 'go' ? '! a text is not UTF-8' : FAILED
      }
      const answers = await say(await start(), ...Object.keys(expected).map((name) => `["own","${name}"]`))
      expect(answers).toEqual(Object.values(expected))
    })

    if (language === 'go')
      it('reads only a finite number into a float with the option `string`', async () => {
        const prices = ['NaN', 'nan', '-Inf', '+Infinity', '\\u004eaN', '1.5'].map((amount) =>
          JSON.stringify(['price', `[{"Amount":"${amount}"}]`])
        )
        const named = JSON.stringify(['price', '[{"Amount":"2","Name":"Nan"}]'])
        const hooked = JSON.stringify(['hooked', '{"Name":"Nan"}'])
        const refused = Array(5).fill('! the message has a value of the wrong type')
        expect(await say(await start(), ...prices, named, hooked)).toEqual([...refused, '[{1.5 }]', '[{2 Nan}]', 'Nan'])
      })

    it('takes JSON with a byte order mark, and refuses other encodings', async () => {
      const set = '["set","a","Café"]'
      const others = [
        Buffer.from(set, 'latin1'),
        Buffer.from(`\ufeff${set}`, 'utf16le'),
        Buffer.from('["get","a"]', 'utf16le'),
        Buffer.from('["get","a"]', 'utf16le').swap16()
      ]
      const answers = await say(await start(), '\ufeff["set","a","é\ufffd"]', ...others, '["get","a"]')
      expect(answers).toEqual(['null', ...others.map(() => NOT_UTF8), 'é\ufffd'])
    })

    it('keeps no text whose letters were replaced, and still takes any bytes', async () => {
      const contract = await start()
      const answers = await say(contract, 'note\ufffd', Buffer.from('noteCafé', 'latin1'), '["get","note"]')
      expect(answers).toEqual(['null', expect.stringMatching(/^! .* is not UTF-8$/), '\ufffd'])
      const [echo] = await contract.send([Buffer.from('echo\xff', 'latin1')])
      expect(echo).toEqual({ kind: 'bytes', payload: Buffer.from([255]) })
    })

    it('keeps or refuses half of a surrogate pair', async () => {
      const contract = await start({ 'kv/half.json': '"\\ud83d"' })
      const sets = ['["set","a","x\\udc00"]', '["get","a"]', '["get","half"]']
      const refused = ['! the message has half of a surrogate pair, which a Go string cannot hold', 'null', FAILED]
      expect(await say(contract, ...sets)).toEqual(language === 'go' ? refused : ['null', '"x\\udc00"', '"\\ud83d"'])
      const answers = await say(contract, '["set","?","\\ud83d\\ude00\\\\ud83d"]', '["get","?"]', '["keys","\\ud83d"]')
      expect(answers).toEqual(['null', '😀\\ud83d', expect.stringMatching(/^! /)])
    })

    it('names a key whose file is not JSON, leaves the file, and goes on', async () => {
      const files = {
        comma: '{ "days": 3, }',
        empty: '',
        latin: Buffer.from('"é"', 'latin1'),
        lines: '1\n2\n',
        nan: 'NaN'
      }
      const names = Object.keys(files)
      const entries = Object.entries({ ...files, good: '5' }).map(([name, text]) => [`kv/${name}.json`, text])
      const dir = await makeState(Object.fromEntries(entries))
      const contract = startIn(dir, library)
      const gets = names.map((name) => `["get","${name}"]`)
      expect(await say(contract, ...gets, '["range","",{}]', '["get","good"]')).toEqual([
        ...gets.map(() => FAILED),
        FAILED,
        '5'
      ])
      for (const name of names) await logs(contract, `the value of the key "${name}" cannot be read`)
      expect(readdirSync(join(dir, 'state/kv')).sort()).toEqual(names.map((name) => `${name}.json`))
      expect(await contract.run([['keys', '']])).toEqual([[...names, 'good'].sort()])
      await contract.run([['set', 'comma', 1], ...names.slice(1).map((name) => ['delete', name])])
      expect(await say(contract, '["range","",{}]')).toEqual(['[[["comma",1],["good",5]],null]'])
      expect(existsSync(join(dir, 'state/kv'))).toBe(false)
    })

    it('names a key that an older library has moved into the tree unchecked', async () => {
      const contract = await start({ 'kv.tree/root': Buffer.from('kv1 1\n0\nshop\t"Café"\n', 'latin1') })
      expect(await say(contract, '["get","shop"]')).toEqual([FAILED])
      await logs(contract, 'the value of the key "shop" cannot be read')
    })

    it.each([
      ['an empty root', { root: '' }, 'root is damaged'],
      ['a root that is cut short', { root: 'kv1 1\n0\na\t12' }, 'root is damaged'],
      ["a root with Windows' line ends", { root: 'kv1 1\r\n0\r\na\t12\r\n' }, 'root is damaged'],
      ['an empty leaf', { root: 'kv1 2\n1\n\t1\n', 1: '' }, '1 is damaged'],
      ['a later format', { root: 'kv3 1\n0\n' }, 'root has a later format'],
      ['a lost root', { 1: '0\na\t12\n' }, 'root is missing']
    ])('does not take %s for an empty store', async (_, files, words) => {
      const contract = await start(
        Object.fromEntries(Object.entries(files).map(([name, text]) => [`kv.tree/${name}`, text]))
      )
      expect(await say(contract, '["get","a"]')).toEqual([FAILED])
      await logs(contract, `state/kv.tree/${words}`)
    })

    it.each(['kv', 'kv/a.json', 'kv.tree', 'kv.tree/root'])(
      'does not take a broken link at %s for nothing',
      async (path) => {
        const dir = await makeState({ [path]: '' })
        rmSync(join(dir, 'state', path))
        symlinkSync('gone', join(dir, 'state', path))
        const answers = await say(startIn(dir, library), '["get","a"]').catch(() => [FAILED])
        expect(answers).toEqual([FAILED])
      }
    )

    it.each(['', 'one\n', '-1\n'])('runs no migration again if their count reads %j', async (text) => {
      const dir = await makeState({ 'migrations.count': text })
      await expect(startIn(dir, library, 'count').run([['keys', '']])).rejects.toThrow('migrations.count is damaged')
      expect(readFileSync(join(dir, 'state/migrations.count'), 'utf8')).toBe(text)
    })
  })
}

it('each library reads the integers and bytes that Node.js has stored', async () => {
  const dir = await makeState()
  await say(startIn(dir, LIBRARIES[0]), '["own","integers"]', '["own","bytes"]')
  for (const library of LIBRARIES.filter(({ language }) => !MISSING_LANGUAGES.has(language))) {
    const [integers = '', bytes = ''] = await say(startIn(dir, library), '["get","integers"]', '["get","bytes"]')
    for (const part of ['"small":5', '[1000000000000000000,1152921504606847000]', '-18446744073709551617'])
      expect(integers).toContain(part)
    expect(JSON.parse(bytes).file).toEqual({ type: 'Buffer', data: [0, 255] })
  }
})

it('a store names its second format from the first bigint or Buffer on, and each library keeps that', async () => {
  for (const typed of ['integers', 'bytes']) {
    const dir = await makeState()
    const formatOf = () => readFileSync(join(dir, 'state/kv.tree/root'), 'latin1').slice(0, 4)
    await say(startIn(dir, LIBRARIES[0]), '["set","a","\\r"]')
    expect(formatOf()).toBe('kv1 ')
    await say(startIn(dir, LIBRARIES[0]), `["own","${typed}"]`)
    for (const library of LIBRARIES.filter(({ language }) => !MISSING_LANGUAGES.has(language))) {
      expect(await say(startIn(dir, library), '["set","a",1]')).toEqual(['null'])
      expect(formatOf()).toBe('kv2 ')
    }
  }
})
