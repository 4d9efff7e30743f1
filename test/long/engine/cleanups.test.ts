/** An operator's cleanup hits the only validator of a new project, which has nobody to fetch anything from. */

import fs from 'node:fs'
import { join } from 'node:path'
import { beforeAll, beforeEach, describe, expect, it } from 'vitest'
import { createKeyPair } from '../../../src/base/crypto/index.ts'
import { callCli } from '../../helpers/call-cli.ts'
import { runCli } from '../../helpers/cli.ts'
import { Cluster, makeTempDir } from '../../helpers/cluster.ts'
import type { NodeProcess } from '../../helpers/node-process.ts'

const LOGS = /^hist\/.*\.log$/
const OPEN_FILES = /^hist\/.*(\.log|journal|delivered|CURRENT|ledgers\/MANIFEST-\d+|genesis)$/

function cleanUp({ dir }: NodeProcess, pattern: RegExp, harm: (path: string) => void): void {
  for (const name of fs.readdirSync(dir, { recursive: true, encoding: 'utf8' }))
    if (pattern.test(name)) harm(join(dir, name))
}

async function run(...args: string[]): Promise<string> {
  const { code, stdout, stderr } = await callCli(args)
  expect(code, stderr).toBe(0)
  return stdout
}

async function count(node: NodeProcess): Promise<number> {
  const response = await fetch(`${node.userUrl.replace('ws', 'http')}/v1/request`, { method: 'POST', body: 'add 1\n' })
  return Number(await response.text())
}

const awaitCondition = (node: NodeProcess, code: string, words = /./) =>
  node.waitFor(code, ({ conditions = [] }) => conditions.some((each) => each.code === code && words.test(each.cause)))

async function startCounter(observers = 0) {
  const dir = await makeTempDir()
  const project = join(dir, 'project')
  await run('init', project)
  const cluster = await Cluster.start({ nodes: 1, observers, contract: project, config: { upnp: 'off' } })
  const node = cluster.node(0)
  for (const expected of [1, 2, 3]) expect(await count(node)).toBe(expected)
  return { dir, project, cluster, node }
}

it.each([
  ['deleted', fs.rmSync],
  ['truncated', fs.truncateSync]
])('loses nothing when its files are %s', async (kind, harm) => {
  const { cluster, node } = await startCounter()
  const banned = createKeyPair().publicKey
  await run('peers', 'ban', node.dir, banned)
  cleanUp(node, OPEN_FILES, harm)
  expect(await count(node)).toBe(4)
  // The stores are rescued in turn, and the ban is in the peer store.
  for (const file of ['ledgers.genesis', 'peers/CURRENT'])
    await awaitCondition(node, 'file-rescued', new RegExp(`${file} was ${kind}`))
  await node.kill()
  cleanUp(node, LOGS, fs.rmSync)
  await cluster.startAll()
  expect(await count(node)).toBe(5)

  cleanUp(node, OPEN_FILES, harm)
  await node.stop()
  cleanUp(node, LOGS, harm)
  await cluster.startAll()
  expect(await count(node)).toBe(6)
  await run('ledger', 'verify', node.dir)
  expect(await node.peers()).toMatchObject([{ publicKey: banned, bannedUntilMs: expect.any(Number) }])
})

/** Moves the node's directory away, so that a remedy can create a new one with the same ports. */
async function setAside(node: NodeProcess): Promise<string> {
  await node.stop()
  fs.renameSync(node.dir, `${node.dir}.old`)
  return `${node.dir}.old`
}

async function restore(node: NodeProcess, backup: string): Promise<void> {
  await setAside(node)
  await run('restore', backup, node.dir)
  await run('forget-votes', node.dir)
}

it.each(['an observer', 'a backup', 'a new network'])(
  'names ledgers lost after a crash, and %s helps',
  async (remedy) => {
    const { dir, project, cluster, node } = await startCounter(remedy === 'an observer' ? 1 : 0)
    // Without a restart, the log holds the whole store.
    if (remedy !== 'a backup') await cluster.stopAll().then(() => cluster.startAll())
    for (const expected of [4, 5, 6]) expect(await count(node)).toBe(expected)
    await cluster.waitUntilSettled()
    await run('backup', node.dir, join(dir, 'backup'))
    for (const each of cluster.nodes) await each.kill()
    cleanUp(node, LOGS, fs.truncateSync)
    for (let starts = 0; starts < 2; starts++) {
      await node.stop()
      await node.start()
      await awaitCondition(node, 'ledgers-lost', /\*\.log/)
    }
    const { stdout } = await callCli(['status', node.dir])
    expect(stdout).toContain(remedy)
    expect(stdout).not.toContain('has the later ledgers')
    if (remedy === 'a backup') await restore(node, join(dir, 'backup'))
    else if (remedy === 'a new network') {
      const old = await setAside(node)
      await run('new', node.dir, '--binary', project, '--peerport', '0', '--pubport', new URL(node.userUrl).port)
      const config = join(node.dir, 'cfg/hp.cfg')
      fs.writeFileSync(
        config,
        JSON.stringify({ ...JSON.parse(fs.readFileSync(config, 'utf8')), ip: '127.0.0.1', upnp: 'off' })
      )
      fs.rmSync(join(node.dir, 'state'), { recursive: true })
      fs.cpSync(join(old, 'state'), join(node.dir, 'state'), { recursive: true })
    } else {
      await cluster.node(1).start()
      await cluster.waitForSeq((await cluster.node(1).waitFor('an answer', () => true)).seq)
      await node.stop()
      await run('forget-votes', node.dir)
    }
    await node.start()
    await cluster.waitUntilReady()
    expect(await count(node)).toBe(7)
  }
)

/** Lists the files below `dir` that hold this text. */
const findHolders = (dir: string, text: string) =>
  fs.readdirSync(dir, { recursive: true, encoding: 'utf8' }).filter((name) => {
    const path = join(dir, name)
    return fs.lstatSync(path).isFile() && fs.readFileSync(path).includes(text)
  })

it('leaves its key off the disk beneath an unmounted volume', async () => {
  const { dir, node } = await startCounter()
  const [config, vault] = [join(node.dir, 'cfg/hp.cfg'), join(dir, 'vault')]
  const { seckey } = JSON.parse(fs.readFileSync(config, 'utf8'))
  fs.mkdirSync(vault)
  fs.copyFileSync(config, join(vault, 'hp.cfg'))
  fs.rmSync(config)
  fs.symlinkSync(join(vault, 'hp.cfg'), config)
  await run('peers', 'name', node.dir, createKeyPair().publicKey, 'south')
  expect(findHolders(vault, 'south')).toEqual(['hp.cfg'])
  // Closing a volume leaves its empty mount point.
  fs.rmSync(join(vault, 'hp.cfg'))
  expect(await run('status', node.dir)).toContain('key-missing')
  expect(await count(node)).toBe(4)
  expect(await callCli(['stop', node.dir])).toMatchObject({ code: 1, stderr: expect.stringContaining('only copy') })
  const stopped = await callCli(['stop', node.dir, '--force'])
  expect(stopped).toMatchObject({ code: 0, stderr: expect.stringContaining('warning: cfg/hp.cfg is a link to') })
  expect([...findHolders(dir, seckey), ...findHolders(node.dir, seckey)]).toEqual([])
})

it('does not give the only validator a new key, unless its directory is a copy', async () => {
  const { node } = await startCounter()
  await node.stop()
  const readKey = () => JSON.parse(fs.readFileSync(join(node.dir, 'cfg/hp.cfg'), 'utf8')).seckey
  const key = readKey()
  const refused = await callCli(['rekey', node.dir])
  expect(refused).toMatchObject({ code: 1, stderr: expect.stringContaining('is the only validator') })
  expect([readKey(), fs.existsSync(join(node.dir, 'hist/journal'))]).toEqual([key, true])
  await run('rekey', node.dir, '--force')
  expect(readKey()).not.toBe(key)
  const ofObserver = readKey()
  await run('rekey', node.dir)
  expect(readKey()).not.toBe(ofObserver)
  expect(findHolders(node.dir, key)).toEqual([])
  expect(findHolders(node.dir, ofObserver)).toEqual([`cfg/old-key-${ofObserver.slice(64, 80)}`])
})

describe('a node that each test leaves in order', () => {
  let cluster: Cluster
  let node: NodeProcess
  /** The directory of a node of another network. */
  let other: string
  let dir: string
  let counted = 3

  beforeAll(async () => {
    const counter = await startCounter()
    cluster = counter.cluster
    node = counter.node
    other = join(counter.dir, 'other')
    await run('new', other, '--binary', counter.project)
    for (const each of [node.dir, other]) await run('integration', 'add', each, 'erp')
  })

  beforeEach(async () => {
    dir = await makeTempDir()
  })

  const expectToCount = async () => expect(await count(node)).toBe(++counted)

  /** Returns a function that gives these files of the node their present content again. */
  function remember(...names: string[]): () => void {
    const files = names.map((name) => [join(node.dir, name), fs.readFileSync(join(node.dir, name))] as const)
    return () => {
      for (const [path, bytes] of files) fs.writeFileSync(path, bytes)
    }
  }

  it("names a stopped node's lost hp.cfg, which a backup brings back without a loss of ledgers", async () => {
    await run('backup', node.dir, join(dir, 'backup'))
    await expectToCount()
    await node.stop()
    for (const harm of [fs.truncateSync, fs.rmSync]) {
      cleanUp(node, /hp\.cfg$/, harm)
      await node.start()
      await node.exited
      expect(node.tail(1)).toMatch(/hp\.cfg .*a backup into a new folder and take its cfg/)
      expect((await callCli(['status', node.dir])).stderr).toContain('take its cfg/hp.cfg')
    }
    await run('restore', join(dir, 'backup'), join(dir, 'restored'))
    fs.copyFileSync(join(dir, 'restored/cfg/hp.cfg'), join(node.dir, 'cfg/hp.cfg'))
    await cluster.startAll()
    await expectToCount()
  })

  it.each([
    ['deleted', (cfg: string) => fs.rmSync(cfg, { recursive: true })],
    ['emptied', (cfg: string) => fs.readdirSync(cfg).map((name) => fs.truncateSync(join(cfg, name)))],
    ["another node's", (cfg: string, other: string) => fs.cpSync(join(other, 'cfg'), cfg, { recursive: true })]
  ])('reports a cfg/ that is %s, and a backup brings the keys in use back', async (_, harm) => {
    const cfg = join(node.dir, 'cfg')
    const readKeys = () =>
      ['hp.cfg', 'integrations.json'].map((name) => JSON.parse(fs.readFileSync(join(cfg, name), 'utf8')))
    const before = readKeys()
    harm(cfg, other)
    const { conditions } = JSON.parse(await run('status', node.dir, '--json'))
    expect(conditions.filter(({ code }: { code: string }) => code === 'key-missing')).toMatchObject([
      { subject: 'cfg/hp.cfg', severity: 'problem' },
      { subject: 'cfg/integrations.json', severity: 'problem' }
    ])
    expect((await callCli(['doctor', node.dir])).stdout).toContain('[key-missing]')
    await expectToCount()

    const { path } = JSON.parse(await run('backup', node.dir, join(dir, 'backups'), '--keep', '2', '--json'))
    await run('restore', path, join(dir, 'spare'))
    await run('integration', 'edit', join(dir, 'spare'), 'erp', '--confirm')
    fs.cpSync(join(dir, 'spare/cfg'), cfg, { recursive: true })
    expect(readKeys()).toEqual(before)
    expect(await run('status', node.dir)).not.toContain('key-missing')
    await node.stop()
    await cluster.startAll()
    await expectToCount()
  })

  it('is stopped only by force while it has the only copy of a key', async () => {
    const putBack = remember('cfg/integrations.json', 'cfg/hp.cfg')
    for (const name of ['cfg/integrations.json', 'cfg/hp.cfg']) {
      fs.truncateSync(join(node.dir, name))
      const { code, stderr } = await callCli(['stop', node.dir])
      expect([code, stderr]).toEqual([1, expect.stringContaining(`${name} is empty`)])
    }
    await expectToCount()
    expect(await run('stop', node.dir, '--force')).toContain('has stopped')
    await node.exited
    putBack()
    await cluster.startAll()
  })

  it('is not stopped after an edit has dropped the key from hp.cfg', async () => {
    const putBack = remember('cfg/hp.cfg')
    const path = join(node.dir, 'cfg/hp.cfg')
    fs.writeFileSync(path, fs.readFileSync(path, 'utf8').replace(/"seckey": "\w+"/, '"seckey": ,'))
    expect(await callCli(['stop', node.dir])).toMatchObject({ code: 1, stderr: expect.stringContaining('only copy') })
    putBack()
  })

  it("is stopped only by force with another node's hp.cfg, and then advises the old one first", async () => {
    await run('backup', node.dir, join(dir, 'backup'))
    await expectToCount()
    const takeConfig = (from: string) => fs.copyFileSync(join(from, 'cfg/hp.cfg'), join(node.dir, 'cfg/hp.cfg'))
    takeConfig(other)
    expect(await callCli(['stop', node.dir])).toMatchObject({ code: 1, stderr: expect.stringContaining('only copy') })
    const stopped = await callCli(['stop', node.dir, '--force'])
    expect(stopped).toMatchObject({ code: 0, stderr: expect.stringContaining('warning: cfg/hp.cfg no longer holds') })
    for (const command of ['run', 'status', 'doctor']) {
      const { stdout, stderr } = await runCli([command, node.dir])
      const [beforeRekey] = (stdout + stderr).replace(/\s+/g, ' ').split('hp-p2p rekey')
      expect(beforeRekey, command).toContain('put back the one with the old key, from a backup')
    }
    await run('restore', join(dir, 'backup'), join(dir, 'spare'))
    takeConfig(join(dir, 'spare'))
    await node.stop()
    await cluster.startAll()
    await expectToCount()
  })

  it('names a deleted table while a backup can still save it', async () => {
    await node.stop()
    await cluster.startAll()
    cleanUp(node, /ledgers\/\d+\.ldb$/, fs.rmSync)
    await awaitCondition(node, 'file-lost', /table/)
    await run('backup', node.dir, join(dir, 'backup'))
    await restore(node, join(dir, 'backup'))
    await cluster.startAll()
    await expectToCount()
  })

  it('makes no backup without its program, unless the operator asks for that', async () => {
    const putBack = remember('bin/contract.mjs')
    fs.rmSync(join(node.dir, 'bin/contract.mjs'))
    const refused = await callCli(['backup', node.dir, join(dir, 'backup')])
    expect(refused).toMatchObject({ code: 1, stderr: expect.stringContaining('bin/contract.mjs is missing') })
    expect(fs.existsSync(join(dir, 'backup'))).toBe(false)
    await awaitCondition(node, 'backup-failed')
    await run('backup', node.dir, join(dir, 'backup'), '--allow-missing-program')
    const restored = await callCli(['restore', join(dir, 'backup'), join(dir, 'spare')])
    expect(restored).toMatchObject({
      code: 0,
      stderr: expect.stringMatching(/note: .*program.* missing in the backup/)
    })
    putBack()
  })
})
