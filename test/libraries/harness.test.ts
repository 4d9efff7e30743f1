import { spawnSync } from 'node:child_process'
import { createHash } from 'node:crypto'
import { cpSync, mkdirSync, readFileSync, readlinkSync, statSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { PACKAGE_DIR } from '../../src/base/util/package.ts'
import { renderLibraries } from '../../src/cli/project/libraries.ts'
import { seal, unseal } from '../../src/client/seal.ts'
import type { TestUser } from '../../src/sdk/testing.ts'
import { makeTempDir } from '../helpers/cluster.ts'
import { needsLanguage } from '../helpers/projects.ts'
import { readSample } from '../helpers/samples.ts'

const project = await makeTempDir()
cpSync(join(PACKAGE_DIR, 'test/fixtures/harness'), join(project, 'bin'), { recursive: true })
const write = (path: string, text: string): string => {
  mkdirSync(dirname(join(project, path)), { recursive: true })
  writeFileSync(join(project, path), text)
  return join(project, path)
}
for (const [path, text] of await renderLibraries(['node', 'python'])) write(path, text)
const CONTRACT = join(project, 'bin/contract.mjs')
const { startNetwork }: typeof import('../../src/sdk/testing.ts') = await import(
  join(PACKAGE_DIR, 'dist/sdk/testing.js')
)

describe('the test harness for Node.js', () => {
  it('lets users share a ledger, and fail alone', async () => {
    const cwd = process.cwd()
    const network = await startNetwork(CONTRACT)
    const [alice, bob] = [network.user('alice'), network.user('bob')]
    const bytes = Buffer.from(Array.from({ length: 256 }, (_, byte) => byte))
    const [first, ...others] = await Promise.all([
      alice.request(['ledger']),
      bob.request(['ledger']),
      bob.request(['fail']).catch(({ code, message }) => [code, message]),
      bob.request(bytes)
    ])
    expect(others).toEqual([first, ['contract_error', 'no'], bytes])
    expect(await alice.request(['ledger'])).not.toBe(first)
    expect(await bob.read(['get', 'spoilt'])).toBeNull()
    await expect(bob.read(['alarm', 1])).rejects.toThrow('a read cannot change the state')
    await alice.request(['greet', bob.key])
    expect([alice.messages, bob.messages, network.events, process.cwd()]).toEqual([[], ['hello'], [], cwd])
  })

  it('lets a test act as a key that it has chosen before the start', async () => {
    const admin = 'ad'.repeat(32)
    const source = `import { serve } from './hp-contract.mjs'\nserve(({ user }, { state }) => user === state.get('admin'))`
    const network = await startNetwork(write('bin/admin.mjs', source), { state: { admin } })
    expect([await network.user(admin).request(''), await network.user('admin').request('')]).toEqual([true, false])
  })

  it('gives users real keys, for which a test can seal', async () => {
    const network = await startNetwork(CONTRACT)
    const [alice, bob, carol] = ['alice', 'bob', 'carol'].map((name) => network.user(name)) as [
      TestUser,
      TestUser,
      TestUser
    ]
    const sealed = await seal('terms', [alice.key, bob.key])
    expect(await unseal(sealed, network.user(bob.key).keyPair)).toBe('terms')
    await expect(unseal(sealed, carol.keyPair)).rejects.toMatchObject({ code: 'not_for_you' })
    expect(() => network.user('ad'.repeat(32)).keyPair).toThrow('has no key pair')
    // Python's harness has the same keys.
    expect(alice.key).toBe('d3b046ba2870e361e3feced4779973ae86e7dc9f0dcf1ec563b77e028a6c2121')
  })

  it('serves named users in the order of their seeds', async () => {
    const source = "import { serve } from './hp-contract.mjs'\nlet count = 0\nserve(() => count++)"
    const network = await startNetwork(write('bin/order.mjs', source))
    const oldKeyOf = (name: string) => createHash('sha256').update(`user ${name}`).digest('hex')
    const names = [...'abcdefgh'].sort((a, b) => (oldKeyOf(a) < oldKeyOf(b) ? -1 : 1))
    expect(await Promise.all(names.map((name) => network.user(name).request('')))).toEqual([...names.keys()])
  })

  it('moves the clock only when told', async () => {
    const network = await startNetwork(CONTRACT, { time: 1000 })
    await network.user('alice').request(['alarm', 60])
    await network.advance(59)
    expect(network.events).toEqual([])
    await network.advance(1)
    expect(network.events).toEqual([{ topic: 'alarm', value: 1060 }])
    await expect(network.advance(-1)).rejects.toThrow('never goes back')
  })

  it("moves the clock to a job of the manual's contract, and rejects if one fails", async () => {
    const sample = await readSample('docs/jobs.md', 'Schedule a job')
    const network = await startNetwork(write('bin/jobs.mjs', sample), { time: 0, validators: 2 })
    for (const message of ['bill 7', 'bill 8', 'pay 8']) await network.user('north').request(message)
    await network.advanceToJob('remind/7')
    expect([network.time, network.events]).toEqual([30 * 86_400, [{ topic: 'overdue', value: '7' }]])
    expect(await network.inspect(({ state }) => state.get('closed until'))).toBe(29 * 86_400 + 7200)
    await expect(network.advanceToJob('remind/8')).rejects.toThrow('no job remind/8 is scheduled')
    await network.deploy(write('bin/no-jobs.mjs', sample.replace('nightly:', 'other:')))
    await expect(network.advanceToJob('nightly')).rejects.toThrow(/the job nightly has failed.*no function/)
  })

  it('moves the clock past the pause of a job', async () => {
    // Only a real network pauses a function. Its schedule has the format of `ledger.state`.
    const folder = await makeTempDir()
    const other = await startNetwork(CONTRACT, { state: { 'paused/remind': 31 * 86_400 } })
    await other.inspect(() => cpSync('state/kv.tree', join(folder, 'hp-jobs'), { recursive: true }))
    const sample = await readSample('docs/jobs.md', 'Schedule a job')
    const network = await startNetwork(write('bin/paused.mjs', sample), { time: 0, folder })
    await network.user('north').request('bill 7')
    await network.advanceToJob('remind/7')
    expect([network.time, network.events]).toEqual([31 * 86_400, [{ topic: 'overdue', value: '7' }]])
  })

  it('asks the gate, and lets what follows an admitted request pass', async () => {
    const source = `import { serve } from './hp-contract.mjs'
      serve(({ text }) => text, { gate: ({ text }) => text === 'join' })`
    const alice = (await startNetwork(write('bin/gate.mjs', source))).user('alice')
    const answers = ['early', 'join', 'post'].map((text) => alice.request(text).catch(({ message }) => message))
    expect(await Promise.all(answers)).toEqual(['you may not send this request', 'join', 'post'])
  })

  it("gives a user's events, and an error for a topic that users never get", async () => {
    const source = `import { serve } from '../../bin/hp-contract.mjs'
      serve(({ user }, ledger) => {
        for (const topic of ['orders/placed', 'prices/gold', 'bills/due']) ledger.emit(topic, 1)
        ledger.emitTo([user], 'bills/due', 2)
      })`
    write('shop/contract.json', JSON.stringify({ publicevents: ['prices/*'] }))
    const network = await startNetwork(write('shop/bin/contract.mjs', source))
    const [alice, bob] = [network.user('alice'), network.user('bob')]
    await alice.request('order')
    expect(alice.eventsOn('bills/*')).toEqual([{ topic: 'bills/due', value: 2, users: [alice.key] }])
    expect(bob.eventsOn('*')).toEqual([{ topic: 'prices/gold', value: 1 }])
    expect(() => alice.eventsOn('orders/*')).toThrow(/orders\/placed.*publicevents/)
  })

  it('undoes what a refused request has written to a file', async () => {
    const source = `import { appendFileSync, readFileSync } from 'node:fs'
      import { Refusal, serve } from './hp-contract.mjs'
      serve(({ text }) => {
        appendFileSync('state/log', text)
        return text === 'b' ? new Refusal('no') : readFileSync('state/log', 'utf8')
      })`
    const alice = (await startNetwork(write('bin/own-file.mjs', source), { validators: 3 })).user('alice')
    const answers = ['a', 'b', 'c'].map((text) => alice.request(text).catch(({ message }) => message))
    expect(await Promise.all(answers)).toEqual(['a', 'no', 'ac'])
  })

  it("gives a file's content", async () => {
    const source = `import { randomBytes } from 'node:crypto'
      import { FileAnswer, serve } from './hp-contract.mjs'
      serve(({ text, file }, { files }) => {
        if (text === 'lookalike') return { name: 'a', type: 'text/plain', size: 1 }
        return file?.id ?? (text === 'random' ? new FileAnswer(randomBytes(7_400_000)) : files.get(text))
      }, { mayUpload: ({ text }) => text !== 'secret' || 'sealed' })`
    const alice = (await startNetwork(write('bin/files.mjs', source))).user('alice')
    const content = Buffer.alloc(1_300_000, 'a\n\\\x1e\xff', 'latin1')
    const file = await alice.download(await alice.upload(new File([content], 'Ü.json', { type: 'application/json' })))
    expect([file.name, file.type]).toEqual(['Ü.json', 'application/json'])
    expect(content.equals(Buffer.from(await file.arrayBuffer()))).toBe(true)
    expect((await alice.download(await alice.upload(new Blob([])))).size).toBe(0)
    // A user may have eight unfinished uploads, and a refused one must not count.
    for (let count = 0; count < 9; count++)
      await expect(alice.upload(new Blob(['plain']), 'secret')).rejects.toThrow('only sealed')
    await expect(alice.download('lookalike')).rejects.toThrow('no file')
    await expect(alice.download('random')).rejects.toThrow('has changed')
    await expect(alice.download('0'.repeat(32))).rejects.toMatchObject({ code: 'contract_error' })
  })

  it('finds a job that is not deterministic, runs all missed jobs before a request, and refuses unknown keys', async () => {
    const source = `import { serve } from './hp-contract.mjs'
serve((request, ledger) => request.text === 'count' ? ledger.state.get('runs') : ledger.schedule(...request.json()), { jobs: {
  count: (_, { state }) => state.set('runs', state.get('runs', 0) + 1),
  stamp: (_, { state }) => state.set('day', new Date().toDateString())
} })`
    const network = await startNetwork(write('bin/stamps.mjs', source))
    const ada = network.user('ada')
    await expect(ada.request(['count', { at: network.time, interval: 60 }])).rejects.toThrow('no key "interval"')
    await expect(ada.request(['count', network.time])).rejects.toThrow('as { at }')
    await ada.request(['count', { every: 60 }])
    network.time += 1500 * 60
    expect(await ada.request('count')).toBe(1500)
    await ada.request(['stamp', { at: network.time + 1 }])
    await expect(network.advance(1)).rejects.toThrow('the job stamp is not deterministic')
  })

  it('shows the users of a private event', async () => {
    const source =
      "import { serve } from './hp-contract.mjs'\nserve(({ user }, ledger) => ledger.emitTo(user, 'a', 'b c'))"
    const network = await startNetwork(write('bin/private.mjs', source))
    await network.user('ada').request('')
    expect(network.events).toEqual([{ topic: 'a', value: 'b c', users: [network.user('ada').key] }])
  })

  it('rejects if onLedger throws an error, but not for a refusal', async () => {
    const throwing = (name: string) => {
      const onLedger = `onLedger() { throw new ${name}('no bell') }`
      return write(
        `bin/${name}.mjs`,
        `import { Refusal, serve } from './hp-contract.mjs'\nserve(() => 1, { ${onLedger} })`
      )
    }
    await expect(startNetwork(throwing('TypeError'))).rejects.toThrow(
      'onLedger has thrown an error: TypeError: no bell'
    )
    const network = await startNetwork(throwing('Refusal'))
    await expect(network.deploy(throwing('RangeError'))).rejects.toThrow('RangeError: no bell')
    expect(await network.user('alice').request('')).toBe(1)
  })

  it('lets migrations meet the seeded state', async () => {
    const doubledAfter = async (options: Parameters<typeof startNetwork>[1]) =>
      (await startNetwork(CONTRACT, options)).inspect(({ state }) => state.get('doubled'))
    const folder = dirname(dirname(write('first/kv/euros.json', '4')))
    expect(await doubledAfter({ state: { euros: 3 } })).toBe(600)
    expect(await doubledAfter({ folder })).toBe(800)
    expect(await doubledAfter({ seed: ({ state }) => state.set('cents', 7), seedAfter: 1 })).toBe(14)
    expect(await doubledAfter({ seed: ({ state }) => state.set('cents', 7) })).toBe(0)
    await expect(doubledAfter({ state: { euros: -1 } })).rejects.toThrow('migration 2 failed')
    await expect(doubledAfter({ seed: () => expect.fail('its own') })).rejects.toThrow('its own')
  })

  it('keeps the state over a deploy, and apart from other networks', async () => {
    const networks = await Promise.all([1, 2].map((times) => startNetwork(CONTRACT, { state: { times } })))
    const code = `import { serve } from './hp-contract.mjs'
      serve(({ text }, { state }) => text.repeat(state.get('times')), { raw: true })`
    await Promise.all(networks.map((network) => network.deploy(write('bin/raw.mjs', code))))
    const answers = await Promise.all(networks.map((network) => network.user('alice').request('x\n')))
    expect(answers.map(String)).toEqual(['x\n', 'x\nx\n'])
    await expect(startNetwork(write('bin/empty.mjs', ''))).rejects.toThrow('does not call serve')
    await expect(startNetwork('nowhere.mjs')).rejects.toThrow('there is no contract')
  })

  it('fails a ledger whose validators differ, which then changes nothing', async () => {
    const network = await startNetwork(CONTRACT, { validators: 2 })
    const alice = network.user('alice')
    await alice.request(['note', 'once'])
    await expect(alice.request(['leak'])).rejects.toThrow('validators differ in an output')
    await expect(alice.request(['first'])).rejects.toThrow('validators differ in an output')
    await expect(alice.request(['note', 'node'])).rejects.toThrow('validators differ in state/notes')
    expect(await network.inspect(() => readFileSync('state/notes', 'utf8'))).toBe('once')
  })

  it('keeps links and executable files as a node does', async () => {
    const network = await startNetwork(CONTRACT)
    const alice = network.user('alice')
    for (const target of [CONTRACT, '../bin', 'kv/../kv'])
      await expect(alice.request(['link', target])).rejects.toThrow('state/link cannot be part of the state')
    await alice.request(['link', 'nowhere'])
    await alice.request(['script'])
    const look = () => [readlinkSync('state/link'), statSync('state/script').mode & 0o100]
    expect(await network.inspect(look)).toEqual(['nowhere', 0o100])
  })

  it('keeps the signing key of each of several validators, also while it is down', async () => {
    const multisig = write('bin/multisig.mjs', await readSample('docs/contracts.md', 'A multisig'))
    const network = await startNetwork(multisig, { validators: 4 })
    const sign = () => network.user('alice').request<{ signatures: Record<string, { key: string }> }>('pay')
    const first = await sign()
    expect(new Set(Object.values(first.signatures).map(({ key }) => key)).size).toBe(4)
    Object.assign(network.validators[0] as object, { isDown: true })
    expect(Object.values((await sign()).signatures)).toEqual(Object.values(first.signatures).slice(1))
    Object.assign(network.validators[0] as object, { isDown: false })
    expect(await sign()).toEqual(first)
    const alone = (await startNetwork(multisig)).user('alice')
    expect(await alone.request('pay')).not.toEqual(await alone.request('pay'))
  })

  it('keeps the links and the modes of private files', async () => {
    const source = `import * as fs from 'node:fs'
      import { serve } from './hp-contract.mjs'
      serve(() => {
        if (fs.mkdirSync('keys', { mode: 0o700, recursive: true })) fs.symlinkSync('1', 'keys/current')
        return [fs.statSync('keys').mode & 0o777, fs.readlinkSync('keys/current')].join()
      })`
    const alice = (await startNetwork(write('bin/keys.mjs', source), { validators: 4 })).user('alice')
    expect([await alice.request('first'), await alice.request('second')]).toEqual(['448,1', '448,1'])
  })

  it('keeps an absolute link into its own folder alive', async () => {
    const source = `import * as fs from 'node:fs'
      import { serve } from './hp-contract.mjs'
      serve((request) => {
        if (fs.mkdirSync('links', { recursive: true })) fs.symlinkSync(process.cwd() + '/state', 'links/data')
        fs.appendFileSync('links/data/log', request.text)
        return fs.readFileSync('state/log', 'utf8')
      })`
    const alice = (await startNetwork(write('bin/links.mjs', source), { validators: 4 })).user('alice')
    expect([await alice.request('a'), await alice.request('b')]).toEqual(['a', 'ab'])
  })

  it("repeats a job without the private files of the job's first run", async () => {
    const source = `import { mkdirSync } from 'node:fs'
      import { serve } from './hp-contract.mjs'
      serve((_, ledger) => ledger.schedule('export', { at: ledger.time + 1 }), { jobs: { export: () => mkdirSync('out') } })`
    const network = await startNetwork(write('bin/export.mjs', source), { validators: 4 })
    await network.user('alice').request('plan')
    await network.advance(1)
    await network.user('alice').request('plan')
    await expect(network.advance(1)).rejects.toThrow('EEXIST')
  })

  it('has dead and lying validators on the party line', async () => {
    const network = await startNetwork(CONTRACT, { validators: 4 })
    const alice = network.user('alice')
    const turn = () => new Promise((resolve) => setTimeout(resolve))
    vi.stubGlobal('fetchPrice', () => turn().then(() => [5, 101, 102, 103][network.running]))
    onTestFinished(() => void vi.unstubAllGlobals())
    expect(await alice.request(['everybody', 1])).toEqual([1, 1, 1, 1])
    expect(await alice.request(['prices', 0.25])).toEqual([0.25, 0.5])
    expect(await alice.request(['price'])).toBe(101)
    const lie = (vote: unknown, to: number) => (vote as unknown[]).with(2, to === 1 ? 1e9 : -1e9)
    Object.assign(network.validators[0] as object, { lie })
    expect([101, 102, 103]).toContain(await alice.request(['price']))
    Object.assign(network.validators[0] as object, { isDown: true })
    expect(await alice.request(['price'])).toBe(102)
    await expect(alice.request(['everybody', 1])).rejects.toThrow('not every validator')
    Object.assign(network.validators[1] as object, { isDown: true })
    await expect(alice.request(['price'])).rejects.toThrow('agreed on no number')
  })
})

it('the test harness for Python passes its tests', needsLanguage('python'), () => {
  const { status, stderr } = spawnSync('python3', ['-B', '-m', 'unittest', 'bin/test_harness.py'], { cwd: project })
  expect(String(stderr)).toMatch(/Ran 22 tests.*OK/s)
  expect(status).toBe(0)
})
