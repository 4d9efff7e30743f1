/** A node's keys stay where its operator has put them, and `status` tells when they are no longer there. */
import { execFileSync } from 'node:child_process'
import fs from 'node:fs'
import { dirname, join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { createKeyPair } from '../../../src/base/crypto/index.ts'
import { openNodeLog } from '../../../src/cli/terminal/log.ts'
import { createContractDir, keyFieldsOf, loadConfig, replaceKey } from '../../../src/config/index.ts'
import { listAbsentFiles, requireProgram } from '../../../src/operator/backup/needed-programs.ts'
import { readSavedSettings } from '../../../src/operator/backup/saved-settings.ts'
import { examineSavedKeys } from '../../../src/operator/diagnosis/saved-keys.ts'
import { IntegrationStore } from '../../../src/users/integrations/store.ts'
import { callCli } from '../../helpers/call-cli.ts'
import { makeTempDir } from '../../helpers/cluster.ts'

const readJson = (path: string) => JSON.parse(fs.readFileSync(path, 'utf8'))
const edit = (path: string, more: object) => fs.writeFileSync(path, JSON.stringify({ ...readJson(path), ...more }))
const load = (dir: string) => loadConfig(dir, { checkFiles: false })

async function makeNode() {
  const box = await makeTempDir()
  const [dir, vault] = [join(box, 'node'), join(box, 'vault')]
  await createContractDir(dir)
  fs.mkdirSync(vault)
  return { dir, vault, path: join(dir, 'cfg/hp.cfg') }
}

function moveAndLink(path: string, target: string): void {
  fs.renameSync(path, target)
  fs.symlinkSync(target, path)
}

function moveKey(path: string, seckeyfile: string): void {
  fs.writeFileSync(seckeyfile, readJson(path).seckey)
  edit(path, { seckey: undefined, seckeyfile })
}

const replaceText = (path: string, old: string, text: string) =>
  fs.writeFileSync(path, fs.readFileSync(path, 'utf8').replace(old, text))

const replaceBy = (make: (path: string) => unknown) => (path: string) => {
  fs.rmSync(path)
  make(path)
}

const CHANGES: [string, (path: string) => void, 'problem' | 'warning' | null][] = [
  ['edited', (path) => edit(path, { loglevel: 'debug' }), null],
  ['saved on Windows', (path) => fs.writeFileSync(path, `\uFEFF${fs.readFileSync(path)}`), null],
  ['moved behind a link', (path) => moveAndLink(path, `${path}.real`), null],
  ['given a key file', (path) => moveKey(path, join(dirname(path), 'key')), null],
  ['left with a typo', (path) => fs.appendFileSync(path, ':wq'), 'warning'],
  ['left with a typo beside the key', (path) => replaceText(path, '"seckey":', '"seckey:'), 'warning'],
  ['a link to nothing', replaceBy((path) => fs.symlinkSync(`${path}.closed`, path)), 'warning'],
  ['deleted', fs.rmSync, 'problem'],
  ['deleted with its folder', (path) => fs.rmSync(dirname(path), { recursive: true }), 'problem'],
  ['emptied', fs.truncateSync, 'problem'],
  ['cut within the key', (path) => fs.truncateSync(path, 150), 'problem'],
  ['zeroed', (path) => fs.writeFileSync(path, Buffer.alloc(501)), 'problem'],
  ['left without the key', (path) => edit(path, { seckey: undefined }), 'problem'],
  ['given another key', (path) => edit(path, keyFieldsOf(createKeyPair())), 'problem'],
  ['given another secret', (path) => edit(path, { seckey: keyFieldsOf(createKeyPair()).seckey }), 'problem'],
  ['a folder', replaceBy(fs.mkdirSync), 'problem'],
  ['a named pipe', replaceBy((path) => execFileSync('mkfifo', [path])), 'problem'],
  ['a loop of links', replaceBy((path) => fs.symlinkSync(path, path)), 'problem']
]

it.each(CHANGES)('an hp.cfg that is %s is reported if a start would lack the key', async (_, change, severity) => {
  const { dir, path } = await makeNode()
  const { seckey, pubkey } = readJson(path)
  const running = await load(dir)
  change(path)
  const checks = examineSavedKeys(running, [])
  expect(checks.map(({ state }) => state)).toEqual(severity === null ? [] : [severity])
  expect(JSON.stringify(checks)).not.toContain(seckey.slice(0, 16))
  const next = await load(dir).catch(() => null)
  expect(next?.keys.publicKey === pubkey).toBe(severity === null)

  const saved = JSON.parse((await readSavedSettings(dir, true, running)).text)
  expect(saved).toEqual({ ...(severity === null ? next : running)?.settings, pubkey, seckey })
  expect((await readSavedSettings(dir, false, running)).text).not.toContain(seckey)
})

it('a key file that is gone or has another key is reported, and its key is still saved', async () => {
  const { dir, path, vault } = await makeNode()
  const { seckey } = readJson(path)
  const keyFile = join(vault, 'key')
  moveKey(path, keyFile)
  const running = await load(dir)
  expect(examineSavedKeys(running, [])).toEqual([])
  edit(path, { loglevel: 'debug' })
  const swap = () => fs.writeFileSync(keyFile, keyFieldsOf(createKeyPair()).seckey!)
  for (const [harm, state] of [
    [swap, 'problem'],
    [fs.rmSync, 'warning']
  ] as const) {
    harm(keyFile)
    expect(examineSavedKeys(running, [])).toMatchObject([{ subject: keyFile, state }])
    expect(JSON.parse((await readSavedSettings(dir, true, running)).text)).toMatchObject({ seckey })
  }
  expect(JSON.parse((await readSavedSettings(dir, true, running)).text)).toMatchObject({ loglevel: 'debug' })
})

it('a lost hp.cfg is only a warning if the key has a file of its own', async () => {
  const { dir, path, vault } = await makeNode()
  moveKey(path, join(vault, 'key'))
  const running = await load(dir)
  fs.rmSync(path)
  expect(examineSavedKeys(running, [])).toMatchObject([{ subject: 'cfg/hp.cfg', state: 'warning' }])
})

it("an older copy of the integrations' file is reported, since it would bring a revoked token back", async () => {
  const { dir } = await makeNode()
  const [running, store] = [await load(dir), await IntegrationStore.open(dir)]
  const path = join(dir, 'cfg/integrations.json')
  await store.add('erp', undefined, 1)
  const older = fs.readFileSync(path)
  await store.renew('erp', undefined, 1)
  expect(examineSavedKeys(running, store.list())).toEqual([])
  fs.writeFileSync(path, older)
  expect(examineSavedKeys(running, store.list())).toMatchObject([{ subject: 'cfg/integrations.json' }])
})

it("a start without the integrations' volume is reported, and no command overwrites their keys later", async () => {
  const { dir, vault } = await makeNode()
  const [running, saved] = [await load(dir), join(vault, 'integrations.json')]
  expect(examineSavedKeys(running, [])).toEqual([])
  await (await IntegrationStore.open(dir)).add('erp', undefined, 1)
  moveAndLink(join(dir, 'cfg/integrations.json'), saved)
  const before = fs.readFileSync(saved, 'utf8')
  const warning = [{ subject: 'cfg/integrations.json', state: 'warning' }]
  fs.renameSync(vault, `${vault}-closed`)
  const store = await IntegrationStore.open(dir)
  expect(examineSavedKeys(running, store.list())).toMatchObject(warning)
  fs.renameSync(`${vault}-closed`, vault)
  expect(examineSavedKeys(running, store.list())).toMatchObject(warning)
  await expect(store.add('shop', undefined, 1)).rejects.toThrow(/restart the node/)
  expect(fs.readFileSync(saved, 'utf8')).toBe(before)

  const restarted = await IntegrationStore.open(dir)
  await restarted.remove('erp')
  expect(examineSavedKeys(running, restarted.list())).toEqual([])
})

it('log/node.log goes on without hp.cfg, but does not bring a removed directory back', async () => {
  const { dir, path } = await makeNode()
  fs.writeFileSync(join(dir, 'hist/node.pid'), '1')
  const log = openNodeLog(dir)
  fs.rmSync(path)
  log.write('the key is gone')
  log.close()
  expect(fs.readFileSync(join(dir, 'log/node.log'), 'utf8')).toBe('the key is gone')
  fs.rmSync(dir, { recursive: true })
  log.write('too late')
  expect(fs.existsSync(dir)).toBe(false)
})

describe('a command', () => {
  it('edits hp.cfg and the integrations behind their links', async () => {
    const { dir, path, vault } = await makeNode()
    const store = await IntegrationStore.open(dir)
    await store.add('erp', undefined, 1)
    for (const name of ['hp.cfg', 'integrations.json']) moveAndLink(join(dir, 'cfg', name), join(vault, name))
    const { publicKey } = createKeyPair()
    expect((await callCli(['peers', 'name', dir, publicKey, 'south'])).code).toBe(0)
    await store.add('shop', undefined, 1)
    expect(readJson(join(vault, 'hp.cfg')).names).toEqual({ [publicKey]: 'south' })
    expect(readJson(join(vault, 'integrations.json')).integrations).toHaveLength(2)

    for (const name of fs.readdirSync(vault)) fs.rmSync(join(vault, name))
    await expect(store.add('bank', undefined, 1)).rejects.toThrow(/is a link to .*mount its volume/)
    expect((await callCli(['peers', 'name', dir, publicKey, 'north'])).stderr).toMatch(/is a link to .*mount its disk/)
    expect(fs.readdirSync(vault)).toEqual([])
    const entries = fs.readdirSync(dirname(path), { withFileTypes: true })
    expect(entries.map((entry) => entry.isSymbolicLink())).toEqual([true, true])
  })

  it('writes no integration beneath a closed cfg/', async () => {
    const { dir, path } = await makeNode()
    const store = await IntegrationStore.open(dir)
    fs.rmSync(path)
    await expect(store.add('erp', undefined, 1)).rejects.toThrow(/mount its volume/)
    expect(fs.readdirSync(dirname(path))).toEqual([])
  })

  it("gives a copy its new key on the same volume, and spares the original's", async () => {
    const { dir, path, vault } = await makeNode()
    moveAndLink(path, join(vault, 'hp.cfg'))
    const original = (await load(dir)).keys
    const copy = `${dir}-copy`
    fs.cpSync(dir, copy, { recursive: true })
    const { publicKey } = await replaceKey(copy)
    expect(dirname(fs.readlinkSync(join(copy, 'cfg/hp.cfg')))).toBe(fs.realpathSync(vault))
    expect((await load(copy)).keys.publicKey).toBe(publicKey)
    expect((await load(dir)).keys).toEqual(original)
  })
})

it('a backup needs the adapter and the adapted program, and no file that a later argument names', async () => {
  const dir = join(await makeTempDir(), 'node')
  const files = ['bin/hp-adapter.mjs', 'bin/app.py']
  const binargs = ['bin/hp-adapter.mjs', 'stdio', '--', 'python3', 'bin/app.py', 'bin/optional.ini']
  await createContractDir(dir, { binary: 'node', binargs, extra: { binsettings: ['adapter=stdio'] } })
  const ledgers = { configAt: async () => ({}) } as never
  const check = async () => requireProgram(await load(dir), ledgers, 1, { isProgramWhole: async () => true }, [])
  for (const file of files) {
    await expect(check()).rejects.toThrow(`${file} is missing`)
    fs.writeFileSync(join(dir, file), '')
  }
  expect(await check()).toEqual({ notes: [], isWhole: true })
})

it.each(['bin/lib/*', 'bin/lib/*.jar', 'bin/lib/app.jar:bin/lib/db.jar', 'bin/lib/app.jar --fast'])(
  'a backup finds the program behind the argument %s',
  async (word) => {
    const dir = join(await makeTempDir(), 'node')
    await createContractDir(dir, { binary: 'java', binargs: ['-cp', word, 'Main'] })
    const ledgers = { configAt: async () => ({}) } as never
    const check = async () => requireProgram(await load(dir), ledgers, 1, { isProgramWhole: async () => true }, [])
    await expect(check()).rejects.toThrow('is missing')
    fs.mkdirSync(join(dir, 'bin/lib'))
    fs.writeFileSync(join(dir, 'bin/lib/app.jar'), '')
    expect(await check()).toEqual({ notes: [], isWhole: true })
  }
)

it.each([
  ['sqlite3', ['-init', 'bin/optional.sql'], false],
  ['grep', ['bin/optional.txt'], false],
  ['node', ['--env-file-if-exists', 'bin/.env', 'bin/app.js'], false],
  ['python3', ['bin/app.py'], true]
])('a node that has started without a file of %s %j needs it for a backup: %s', async (binary, binargs, isNeeded) => {
  const dir = join(await makeTempDir(), 'node')
  await createContractDir(dir, { binary, binargs })
  fs.writeFileSync(join(dir, 'bin/app.js'), '')
  const config = await load(dir)
  const ledgers = { configAt: async () => ({}) } as never
  const check = (atStart?: string[]) =>
    requireProgram(config, ledgers, 1, { isProgramWhole: async () => true }, atStart).then(({ notes }) => notes)
  const absentAtStart = await listAbsentFiles(config)
  expect(await check(absentAtStart).catch(String)).toEqual(isNeeded ? expect.stringContaining('is missing') : [])
  expect(await check(), 'while it is stopped').toEqual(isNeeded ? [expect.stringContaining('is missing')] : [])
  fs.rmSync(join(dir, 'bin/app.js'))
  if (binary === 'node') await expect(check(absentAtStart)).rejects.toThrow('bin/app.js is missing')
})

it.each([
  ['empty', (bin: string) => fs.rmSync(join(bin, 'app.jar'))],
  ['gone', (bin: string) => fs.rmSync(bin, { recursive: true })]
])('a backup does not pass for whole if bin/ is %s and only a later argument names the program', async (_, lose) => {
  const dir = join(await makeTempDir(), 'node')
  await createContractDir(dir, { binary: 'java', binargs: ['-cp', 'bin/app.jar', 'Main'] })
  fs.writeFileSync(join(dir, 'bin/app.jar'), '')
  const config = await load(dir)
  const ledgers = { configAt: async () => ({}) } as never
  const check = (atStart?: string[]) =>
    requireProgram(config, ledgers, 1, { isProgramWhole: async () => true }, atStart)
  expect(await check()).toEqual({ notes: [], isWhole: true })

  lose(join(dir, 'bin'))
  const doubted = { notes: [expect.stringContaining('bin/app.jar')], isWhole: false }
  expect(await check(), 'while it is stopped').toEqual(doubted)
  expect(await check(await listAbsentFiles(config)), 'after a start without it').toEqual(doubted)
})
