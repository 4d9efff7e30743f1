// A node's secret key must reach no program and no state, under any name and by any way.
import { execFileSync } from 'node:child_process'
import { existsSync, readFileSync, writeFileSync } from 'node:fs'
import { basename, join } from 'node:path'
import { gzipSync } from 'node:zlib'
import { pino } from 'pino'
import { expect, it } from 'vitest'
import { createKeyPair } from '../../../src/base/crypto/index.ts'
import { refuseSecretKeys } from '../../../src/cli/project/node-keys.ts'
import { prepareProgram } from '../../../src/cli/project/prepare.ts'
import { contractPaths, createContractDir, keyFieldsOf, loadConfig } from '../../../src/config/index.ts'
import { createGenesis } from '../../../src/engine/peers/genesis.ts'
import { checkStateBeforeFirstStart } from '../../../src/governance/programs/initial-state-secrets.ts'
import { PIECE_BYTES } from '../../../src/governance/programs/manifest.ts'
import { readManifest, readPiece } from '../../../src/governance/programs/published.ts'
import { findSecretKey, listFilesBelow } from '../../../src/governance/programs/secret-keys.ts'
import { LedgerStore } from '../../../src/storage/ledger/store.ts'
import { StateStore } from '../../../src/storage/state/store.ts'
import { PageFiles } from '../../../src/users/http/service/page-files.ts'
import { IntegrationStore } from '../../../src/users/integrations/store.ts'
import { callCli } from '../../helpers/call-cli.ts'
import { makeTempDir } from '../../helpers/cluster.ts'
import { type Tree, writeTree } from '../../helpers/trees.ts'

async function makeNode() {
  const dir = join(await makeTempDir(), 'node')
  await createContractDir(dir, { binary: 'bin/run' })
  writeTree(dir, { 'bin/run': '#!/bin/sh\n' })
  return { dir, config: await loadConfig(dir), text: readFileSync(contractPaths(dir).config, 'utf8') }
}

const { config, text } = await makeNode()
const { secretKey } = config.keys
const seed = Buffer.from(secretKey.subarray(0, 32))
const userKey = JSON.stringify(keyFieldsOf(createKeyPair()))

async function fileOf(content: string | Buffer): Promise<string> {
  const place = join(await makeTempDir(), 'file')
  writeFileSync(place, content)
  return place
}

async function projectOf(tree: Tree, json: object = {}): Promise<string> {
  const basics = { 'contract.json': JSON.stringify({ binary: 'bin/run', ...json }), 'bin/run': '#!/bin/sh\n' }
  return writeTree(await makeTempDir(), { ...basics, ...tree })
}

it('hp.cfg is recognised however it is saved or packed', async () => {
  const wide = Buffer.from(text, 'utf16le')
  const script = 'import sys, zipfile as z\nwith z.ZipFile(sys.stdout.buffer, "w", 8) as f: f.write(sys.argv[1])'
  const forms = {
    compact: JSON.stringify(JSON.parse(text)),
    'as a string in a bundle': `const settings = ${JSON.stringify(text)}`,
    'as an object in a bundle': text.replace(/"(\w+)":/g, '$1:'),
    'of HotPocket': text.replace('"seckey": "', '"private_key": "ed'),
    'with many peers': text.replace('"peers": [', `$&${`"/dns4/a.example/tcp/1/p2p/${'Q'.repeat(52)}",`.repeat(1000)}`),
    'UTF-16': wide,
    'UTF-16, big-endian': Buffer.from(wide).swap16(),
    'across two pieces': Buffer.concat([
      Buffer.alloc(2 * PIECE_BYTES - text.indexOf('seckey') - 70),
      Buffer.from(text)
    ]),
    'tar with gzip': execFileSync('tar', ['czf', '-', '-C', config.dir, '.']),
    zip: execFileSync('python3', ['-c', script, contractPaths(config.dir).config])
  }
  for (const [form, content] of Object.entries(forms))
    expect(await findSecretKey(await fileOf(content)), form).toBe('node')
})

it("a copy of a node's integrations is recognised, and refused in a program", async () => {
  const { dir } = await makeNode()
  const { integration } = await (await IntegrationStore.open(dir)).add('erp', undefined, 0)
  const saved = readFileSync(contractPaths(dir).integrations, 'utf8')
  const ownerOf = async (content: string | Buffer) => await findSecretKey(await fileOf(content))
  for (const content of [saved, JSON.stringify(saved), Buffer.from(saved, 'utf16le'), gzipSync(saved), userKey + saved])
    expect(await ownerOf(content)).toBe('integration')
  expect([await ownerOf(saved + text), await ownerOf(saved.replace(integration.seed, 'ab'.repeat(32)))]).toEqual([
    'node',
    null
  ])
  await expect(refuseSecretKeys([await fileOf(saved)])).rejects.toThrow('act as those users')
})

it('a known key is recognised by itself, and what only looks like a key is not', async () => {
  for (const content of [seed, `KEY=${seed.toString('hex')}`, Buffer.from(secretKey).toString('base64')]) {
    const place = await fileOf(content)
    expect([await findSecretKey(place), await findSecretKey(place, [secretKey])]).toEqual([null, 'known'])
  }
  const cut = gzipSync('cut short '.repeat(99)).subarray(0, 20)
  const harmless = [
    text.replace(seed.toString('hex'), 'ab'.repeat(32)),
    cut,
    Buffer.from('1f8b0102', 'hex'),
    'PK\x03\x04',
    ''
  ]
  for (const content of harmless) expect(await findSecretKey(await fileOf(content), [secretKey])).toBeNull()
})

it.each<[string, Tree, object]>([
  ['bin/lib/settings.js', { 'bin/lib/settings.js': `export default ${text}` }, {}],
  ['bin/named', {}, { binargs: ['bin/named'] }],
  ['state/copy/cfg/hp.cfg', {}, {}],
  ['notes/saved', { 'notes/saved': `#\n${text}`, 'bin/notes': '-> ../notes' }, {}],
  ['bin/data/saved', {}, { adapter: 'stdio', data: ['bin/data/'] }]
])('`new` refuses a project that has it in %s', async (path, tree, json) => {
  const project = await projectOf({ [path]: text, ...tree }, json)
  const dir = join(await makeTempDir(), 'node')
  const { code, stderr } = await callCli(['new', dir, '--binary', project])
  expect([code, stderr, existsSync(dir)]).toEqual([
    1,
    expect.stringContaining(`${path} holds a node's secret key`),
    false
  ])
})

it('`new` leaves a plain copy out of a program that does not name it', async () => {
  const project = await projectOf({ 'bin/test/sample.cfg': text, 'public/node.dat': text, 'public/index.html': '' })
  const dir = join(await makeTempDir(), 'node')
  const { code, stderr } = await callCli(['new', dir, '--binary', project])
  expect([code, stderr]).toEqual([0, expect.stringMatching(/omits \S*node.dat, bin\/test\/sample.cfg/)])
  const files = await listFilesBelow(join(dir, 'bin'))
  expect(files.map((file) => basename(file)).sort()).toEqual(['index.html', 'run'])
})

it('`new` refuses it as an argument of the program, and in a folder for HotPocket', async () => {
  const folder = writeTree(await makeTempDir(), { 'index.js': '', run: '#!/bin/sh\n', saved: text })
  for (const words of [
    ['--binary', join(folder, 'run'), '--binargs', join(folder, 'saved')],
    ['--hotpocket', folder]
  ])
    expect((await callCli(['new', join(await makeTempDir(), 'node'), ...words])).stderr).toContain('saved holds a node')
})

it("a user's key is refused", async () => {
  const preparing = prepareProgram(await projectOf({ 'bin/bot.json': userKey }), { workDir: await makeTempDir() })
  await expect(preparing).rejects.toThrow(/a user's secret key is in .*bot.json/)
})

it('a backup without keys is refused too, and its restore says what it lacks', async () => {
  const backup = join(await makeTempDir(), 'backup')
  const { dir, config } = await makeNode()
  const [paths, log] = [contractPaths(dir), pino({ level: 'silent' })]
  const state = await StateStore.open({ stateDir: paths.state, metaDir: paths.snapshot, log })
  await state.commit((await state.scan()).root)
  const ledgers = await LedgerStore.open(paths.ledgers, { log })
  await ledgers.putGenesis(createGenesis(config.contractId, config.consensus, state.committedRoot))
  await Promise.all([state.close(), ledgers.close()])
  expect(await callCli(['backup', dir, backup, '--no-keys'])).toMatchObject({ code: 0 })

  const project = await projectOf({ 'public/index.html': 'hp-p2p backup is a command' })
  writeFileSync(join(project, 'public/notes'), readFileSync(backup))
  writeFileSync(join(project, 'bin/packed'), gzipSync(readFileSync(backup)))
  const made = await callCli(['new', join(await makeTempDir(), 'node'), '--binary', project])
  expect(made.code).toBe(1)
  expect(made.stderr).toMatch(/^hp-p2p: a backup or an export .* \S*bin\/packed, \S*public\/notes\. /m)
  expect(made.stderr).not.toContain('index.html')

  const { stderr } = await callCli(['restore', backup, join(await makeTempDir(), 'restored')])
  expect(stderr).toMatch(/where <dir> is the directory of another, running validator.*no private files/s)
})

it("a client's settings and a package's test data are no node's key, but a known key is one there too", async () => {
  const settings = JSON.stringify({ ...JSON.parse(userKey), unl: [config.keys.publicKey] })
  const project = await projectOf({ 'bin/bot.json': settings, 'bin/node_modules/kit/test/node.json': text })
  const preparing = prepareProgram(project, { workDir: await makeTempDir() })
  await expect(preparing).rejects.toThrow(/^a user's secret key is in \S*bot.json\. /)
  const deploying = prepareProgram(project, { workDir: await makeTempDir(), secretKeys: [secretKey] })
  await expect(deploying).rejects.toThrow("node.json holds a node's secret key")
})

it('a node withholds a key that was put into its directory by hand', async () => {
  const own = await makeNode()
  writeTree(own.dir, { 'bin/hp-public/saved': own.text, 'bin/hp-public/page': userKey, 'state/other': text })
  const withheld: string[] = []
  const { files } = await readManifest(own.config, (words) => withheld.push(words))
  expect(files.map(({ path }) => path)).toEqual(['bin/hp-public/page', 'bin/run'])
  expect(withheld).toEqual([expect.stringMatching(/saved holds a node.*take that out/)])
  await expect(readPiece(own.config, ['bin/hp-public/saved'], 0)).rejects.toThrow('there is no file')
  const find = (name: string) => new PageFiles().find(join(own.dir, 'bin'), [name])
  expect([await find('saved'), await find('page')]).toEqual([null, expect.objectContaining({ bytes: userKey.length })])

  const logged: string[] = []
  const log = pino({}, { write: (line) => logged.push(line) })
  await checkStateBeforeFirstStart(own.config, log)
  expect(logged).toEqual([expect.stringContaining('state/other holds a node')])
  writeTree(own.dir, { 'state/own': own.text })
  await expect(checkStateBeforeFirstStart(own.config, log)).rejects.toThrow("state/own holds this node's secret key")
})
