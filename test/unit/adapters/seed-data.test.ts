import fs from 'node:fs'
import { join } from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import { provideData } from '../../../src/adapters/data.ts'
import { moveSeedDataToState, withoutSpentData } from '../../../src/cli/project/adapters/strip-seed-data.ts'
import { prepareProgram, writeBin, writeProgram } from '../../../src/cli/project/prepare.ts'
import { ORIGINAL_PROGRAM } from '../../../src/consensus/approvals.ts'
import { eraseOriginalData, eraseStoredData } from '../../../src/governance/deploy/erase-seed-data.ts'
import { selectOutlived } from '../../../src/governance/deploy/history.ts'
import { ProgramStore } from '../../../src/governance/deploy/store.ts'
import { listProgram } from '../../../src/governance/programs/listing.ts'
import { decodeManifest, encodeManifest, manifestHash } from '../../../src/governance/programs/manifest.ts'
import { holdsSeedData } from '../../../src/governance/programs/seed-data.ts'
import { StateStore } from '../../../src/storage/state/store.ts'
import { makeTempDir } from '../../helpers/cluster.ts'
import { writeTree } from '../../helpers/trees.ts'
import { log } from '../storage/ledger/chain.ts'

const NAME = 'Quirina'
const DATA = ['bin/db', 'bin/media/']
const FILES = { 'bin/app.js': '', 'bin/db': NAME, [`bin/media/${NAME}/photo`]: NAME, 'bin/new': 'new' }

/** Its code has links to its data. */
async function prepare(data = DATA) {
  const json = JSON.stringify({ adapter: 'http', binary: 'node', binargs: ['bin/app.js'], data })
  const project = writeTree(await makeTempDir(), { ...FILES, 'contract.json': json })
  fs.symlinkSync('db', join(project, 'bin/to-db'))
  fs.symlinkSync('media', join(project, 'bin/to-media'))
  return await prepareProgram(project, { workDir: await makeTempDir() })
}

function readTree(dir: string): Record<string, string> {
  const files = fs.readdirSync(dir, { recursive: true, withFileTypes: true }).filter((entry) => entry.isFile())
  const places = files.map(({ parentPath, name }) => join(parentPath, name))
  return Object.fromEntries(places.map((place) => [place.slice(dir.length), fs.readFileSync(place, 'utf8')]))
}

const hasName = (dir: string) =>
  JSON.stringify([readTree(dir), fs.readdirSync(dir, { recursive: true })]).includes(NAME)

/** A directory as release 0.5 made it. */
async function makeOldNode() {
  const dir = await makeTempDir()
  await writeProgram(await prepare(), dir)
  fs.mkdirSync(join(dir, 'state'))
  return { dir, start: () => DATA.forEach((path) => void provideData(path, join(dir, 'bin'), join(dir, 'state'))) }
}

it('a new node has in its state what the adapter would put there, and the same program as a deploy makes', async () => {
  const [old, fresh] = [await makeOldNode(), await makeOldNode()]
  old.start()
  const program = await prepare()
  await moveSeedDataToState(program.manifest, fresh.dir)
  fresh.start()
  expect(readTree(join(fresh.dir, 'state'))).toEqual(readTree(join(old.dir, 'state')))
  expect([hasName(join(fresh.dir, 'state')), hasName(join(fresh.dir, 'bin'))]).toEqual([true, false])

  const onProblem = (words: string) => expect.fail(words)
  const offered = await listProgram(join(fresh.dir, 'bin'), { checkPublishable: () => null, onProblem })
  const { manifest } = await withoutSpentData(program, fresh.dir, await makeTempDir())
  expect(decodeManifest(encodeManifest(manifest)).files).toEqual(offered.files)
})

it('a deploy brings first content only for a path that the state has never had', async () => {
  const { dir, start } = await makeOldNode()
  start()
  fs.rmSync(join(dir, 'state/db'))
  const program = await prepare([...DATA, 'bin/new'])
  const root = await makeTempDir()
  const deployed = await withoutSpentData(program, dir, await makeTempDir())
  await writeBin({ ...program, ...deployed }, root)
  expect(hasName(root)).toBe(false)
  expect(readTree(root)['/bin/hp-first-data/new']).toBe('new')

  // The same project must give the same program after that is in force, and a changed one needs no content.
  provideData('bin/new', join(root, 'bin'), join(dir, 'state'))
  const { manifest } = deployed
  const inForce = { hash: manifestHash(manifest), files: manifest.files }
  expect((await withoutSpentData(program, dir, await makeTempDir(), inForce)).manifest).toEqual(manifest)
  const changed = { ...program, manifest: { ...program.manifest, args: [...manifest.args, '-v'] } }
  expect(holdsSeedData((await withoutSpentData(changed, dir, await makeTempDir(), inForce)).manifest.files)).toBe(false)
})

it('an original program loses its first data once the committed state has it', async () => {
  const { dir, start } = await makeOldNode()
  const state = await StateStore.open({ stateDir: join(dir, 'state'), metaDir: join(dir, 'meta'), log })
  onTestFinished(() => state.close())
  await state.commit((await state.scan()).root)
  start()
  expect(await eraseOriginalData(dir, state)).toBe(false)
  await state.commit((await state.scan()).root)
  expect([await eraseOriginalData(dir, state), await eraseOriginalData(dir, state)]).toEqual([true, false])
  expect(hasName(join(dir, 'bin'))).toBe(false)
})

it('the saved copy of the original loses it too, after the network has returned from a deploy', async () => {
  const { dir, start } = await makeOldNode()
  start()
  const state = await StateStore.open({ stateDir: join(dir, 'state'), metaDir: join(dir, 'meta'), log })
  onTestFinished(() => state.close())
  await state.commit((await state.scan()).root)
  const store = new ProgramStore(dir)
  const program = await prepare()
  await store.add(program.manifest, (root) => writeBin(program, root))
  await store.install(manifestHash(program.manifest), program.manifest)
  await store.uninstall()
  // As in a copy of the directory by `cp -al` or rsnapshot.
  fs.linkSync(join(dir, 'bin/hp-first-data/db'), join(dir, 'kept'))
  expect(await eraseOriginalData(dir, state)).toBe(true)
  expect([hasName(join(dir, 'bin')), hasName(join(dir, 'hist/programs/original'))]).toEqual([false, false])
  expect(['bin/to-db', 'kept'].map((path) => fs.readFileSync(join(dir, path), 'utf8'))).toEqual(['', NAME])
})

it('a program that never came into force loses its first data when it is older than the history', async () => {
  const store = new ProgramStore(await makeTempDir())
  const program = await prepare()
  const hash = manifestHash(program.manifest)
  await store.add(program.manifest, (root) => writeBin(program, root))
  const deployments = [{ hash: ORIGINAL_PROGRAM, seq: 0 }]
  const tipMs = Date.now() + 30 * 86_400_000
  const old = { deployments, approved: undefined, oldest: 9, oldestMs: tipMs - 86_400_000, tipMs }
  const inForce = [...deployments, { hash, seq: 5 }]
  for (const other of [{ oldestMs: Date.now() }, { approved: hash }, { deployments: inForce }])
    expect(await eraseStoredData(store, { ...old, ...other })).toEqual([])
  expect(await eraseStoredData(store, old)).toEqual([hash])
  expect(fs.existsSync(store.rootOf(hash))).toBe(false)
})

it('a deployed program is erased only for its first data, and when no ledger or approval needs it', async () => {
  const [a, b, c] = ['a', 'b', 'c'].map((digit) => digit.repeat(64)) as [string, string, string]
  const deployments = [ORIGINAL_PROGRAM, a, b, a, c].map((hash, index) => ({ hash, seq: 10 * index }))
  expect(selectOutlived(deployments, 29)).toEqual([ORIGINAL_PROGRAM])
  expect(selectOutlived(deployments, 40)).toEqual([ORIGINAL_PROGRAM, a, b])
  const onTrial = deployments.with(-1, { hash: c, seq: 40, trial: 'running' } as (typeof deployments)[number])
  expect(selectOutlived(onTrial, 40)).toEqual([ORIGINAL_PROGRAM, b])

  const store = new ProgramStore(await makeTempDir())
  for (const data of [DATA, []]) {
    const program = await prepare(data)
    const hash = manifestHash(program.manifest)
    await store.add(program.manifest, (root) => writeBin(program, root))
    expect(await store.removeIfHoldsData(hash, Date.now())).toBe(false)
    await store.removeIfHoldsData(hash, Date.now() + 86_400_000)
    expect(fs.existsSync(store.rootOf(hash))).toBe(data.length === 0)
  }
})
