import fs from 'node:fs'
import * as fc from 'fast-check'
import { expect, it, onTestFinished, vi } from 'vitest'
import { backUp } from '../../../src/operator/backup/back-up.ts'
import { readBackupStatus } from '../../../src/operator/backup/record.ts'
import { examineLimits, type LimitsView } from '../../../src/operator/diagnosis/limits.ts'
import { examineDirectory } from '../../../src/operator/diagnosis/stopped.ts'
import { LedgerStore } from '../../../src/storage/ledger/store.ts'
import { Replica } from '../../../src/storage/state/index.ts'
import { fakeDiskRoom } from '../../helpers/disk-room.ts'
import { GENESIS } from '../../unit/storage/ledger/chain.ts'
import { log, makeBytes, Sandbox, uploadPath } from '../../unit/storage/state/helpers.ts'
import { openNewNode } from './backup/stopped-node.ts'

const MB = 1_000_000

async function open() {
  const box = new Sandbox()
  onTestFinished(async () => {
    vi.restoreAllMocks()
    await box.destroy()
  })
  const state = await box.open()
  box.write('data/db', makeBytes(MB, 1))
  box.write(uploadPath(1), makeBytes(MB / 2, 2))
  await state.commit((await state.scan()).root)
  box.write(uploadPath(1, 'json'), '{}')
  await state.commit((await state.scan()).root)
  const setDisk = fakeDiskRoom(box.dir)
  setDisk(1e12, 2e12)
  const node = {
    state,
    config: { contract: { limits: { fileBytes: 1e9, stateBytes: 1e9 } }, historyStateBytes: 0 },
    engine: { status: { contract: { diskBytes: 1.5 * MB, sandbox: { active: true } } } },
    reads: { isEnabled: true },
    ledgers: { diskBytes: 0 },
    chain: { agreed: GENESIS.config, dates: { validatorChanges: 0, changes: 0 } }
  }
  const last = { atMs: 0, seq: 1, bytes: 1, path: '', diskRatio: 0, privateEntries: 0 }
  const find = () => examineLimits(node as unknown as LimitsView, { last, failure: null }).filter(({ code }) => code)
  return { ...node, runner: node.engine.status.contract, limits: node.config.contract.limits, last, setDisk, find }
}

type Scene = Awaited<ReturnType<typeof open>>

function setSize({ state }: Scene, size: object): void {
  vi.spyOn(state, 'committedSize', 'get').mockReturnValue({ entries: 6, bytes: 0, ...size })
}

it.each<[code: string, names: string, fill: (scene: Scene, ratio: number) => unknown]>([
  ['file-limit-near', '"state/data/db"', ({ limits }, ratio) => (limits.fileBytes = MB / ratio)],
  ['state-limit-near', '"contractstatebytes": 2147483648', ({ runner }, ratio) => (runner.diskBytes = 1e9 * ratio)],
  ['state-maximum-near', 'files and directories', (scene, ratio) => setSize(scene, { entries: 1e6 * ratio })],
  ['state-maximum-near', 'GB', (scene, ratio) => setSize(scene, { bytes: 2 ** 38 * ratio })],
  [
    'watch-limit-near',
    'max_user_watches',
    ({ state }, ratio) => vi.spyOn(state, 'watchCapacity', 'get').mockReturnValue(6 / ratio)
  ],
  ['disk-limit-near', 'history', ({ ledgers }, ratio) => (ledgers.diskBytes = (1e12 * ratio) / (1 - ratio))],
  ['disk-limit-near', 'inodes', ({ setDisk }, ratio) => setDisk(1e12, 2e12, 12 / ratio - 12)],
  ['backup-limit-near', 'restic', ({ last }, ratio) => (last.diskRatio = ratio)],
  ['private-limit-near', '200000', ({ last }, ratio) => (last.privateEntries = 200_000 * ratio)],
  ['config-limit-near', '100000', ({ chain }, ratio) => (chain.dates.changes = 100_000 * ratio)],
  ['receipt-limit-near', '1024', ({ chain }, ratio) => (chain.dates.validatorChanges = 1024 * ratio)],
  ['checkpoint-limit-near', 'historystate', ({ config }, ratio) => (config.historyStateBytes = (3.05 * MB) / ratio)]
])('raises %s at four fifths, and names %s', async (code, names, fill) => {
  const scene = await open()
  fill(scene, 0.79)
  expect(scene.find()).toEqual([])
  fill(scene, 0.81)
  expect(scene.find().map((each) => [each.code, `${each.found} ${each.advice}`])).toEqual([
    [code, expect.stringContaining(names)]
  ])
})

it('does not warn a small node of a disk that others have filled', async () => {
  const { setDisk, find } = await open()
  setDisk(1e10, 1e12)
  expect(find()).toEqual([])
})

it('says that reads have no room exactly when their replica fails, and warns before', async () => {
  const { state, runner, setDisk, find } = await open()
  const codes = () => find().map(({ code }) => code)
  const outcomes = new Set<boolean>()
  const scenes = await fc.sample(fc.tuple(fc.integer({ min: 5, max: 20 }), fc.boolean()), { seed: 1, numRuns: 16 })
  for (const [quarters, isWritable] of scenes) {
    const freeBytes = (quarters * MB) / 4
    runner.sandbox.active = !isWritable
    setDisk(freeBytes, 8 * MB)
    const isPromised = !codes().includes('no-room-for-reads')
    const replica = new Replica(state, { name: '1', isWritable, log })
    expect(await replica.update(state.committedTree, new AbortController().signal).catch(() => false)).toBe(isPromised)
    await replica.remove()
    setDisk(freeBytes + MB, 8 * MB)
    if (!isPromised) expect(codes()).toContain('disk-limit-near')
    outcomes.add(isPromised)
  }
  expect(outcomes.size).toBe(2)
})

it("gives the Kubernetes volumes the sizes of the manual's formula", () => {
  const manual = fs.readFileSync('docs/reference/operation.md', 'utf8')
  for (const [file, requests, uploadBytes] of [
    ['base/statefulset.yaml', 100, 0],
    ['large-disks/kustomization.yaml', 1000, 15 * MB]
  ] as const) {
    const [uploads, data] = [365 * uploadBytes, 365 * requests * 1000]
    const history = 365 * (2.5 * MB + requests * 4000) + uploads
    const sizes = [1.25 * (history + 2.1 * uploads + 7 * data) + 1e9, 19 * (history + uploads + data)]
    expect(manual).toContain(sizes.map((bytes) => `${Math.ceil(bytes / 1e9)} GB`).join(' | '))
    const claims = fs.readFileSync(`cfg/kubernetes/${file}`, 'utf8').match(/(?<=storage(, value)?: )\d+(?=Gi)/g) ?? []
    expect(claims.map((gib, at) => Number(gib) * 2 ** 30 >= sizes[at]!)).toEqual([true, true])
  }
})

it("reads the ledgers' size from LevelDB", async () => {
  const box = new Sandbox()
  onTestFinished(() => box.destroy())
  const first = await LedgerStore.open(box.metaDir, { log })
  for (let part = 0; part < 48; part++) await first.putMeta(`part-${part}`, makeBytes(2 ** 16, part))
  await first.close()
  const ledgers = await LedgerStore.open(box.metaDir, { log })
  expect(ledgers.diskBytes).toBe(3 * 2 ** 20)
  await ledgers.close()
})

it("records a backup's private files, and warns on a stopped node", async () => {
  const box = new Sandbox()
  onTestFinished(() => box.destroy())
  const node = await openNewNode(`${box.dir}/node`, 10, ['deep/db'])
  fs.writeFileSync(`${node.dir}/key`, 'secret')
  await backUp(node, `${box.dir}/backup`, {}).finally(() => Promise.all([node.state.close(), node.ledgers.close()]))
  expect(readBackupStatus(node.dir).last?.privateEntries).toBe(1)
  fs.truncateSync(`${node.dir}/state/deep/db`, 900 * MB)
  const { checks } = await examineDirectory(node.dir)
  expect(checks.filter(({ name }) => name === 'limits')).toMatchObject([
    { code: 'file-limit-near', found: expect.stringContaining('"state/deep/db" takes 83 %') }
  ])
})
