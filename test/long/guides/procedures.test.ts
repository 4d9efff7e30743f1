import { readFile, rename, rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import type { Absentee, DoctorReport } from '../../../src/operator/admin-api/index.ts'
import { callCli, callJson } from '../../helpers/call-cli.ts'
import { Cluster } from '../../helpers/cluster.ts'
import { Section } from '../../helpers/manual.ts'
import { editConfig } from '../../helpers/node-dir.ts'
import type { NodeProcess } from '../../helpers/node-process.ts'
import { findFreePort, HOST } from '../../helpers/ports.ts'
import { Rehearsal } from '../../helpers/rehearsal.ts'

const cluster = await Cluster.create({ contract: 'obedient.sh' })
const net = new Rehearsal(cluster)
/** The four places in the UNL. A place gets another node when its key or directory changes. */
let [a, b, c, d] = cluster.nodes as [NodeProcess, NodeProcess, NodeProcess, NodeProcess]

const adminport = await findFreePort()
await editConfig(a.dir, { adminport })
await cluster.startAll()

const members = new Section('Add and remove validators')
const ADD = 'hp-p2p unl add mynode <public keys> --wait'
/** On a busy machine, a new node may need more than the default minute to catch up. */
const add = async (key: string) => members.run(ADD, { mynode: await net.operators(), '<public keys>': key }, '180')
const remove = async ({ publicKey }: NodeProcess) =>
  members.run('hp-p2p unl remove mynode <public key> --wait', {
    mynode: await net.operators(),
    '<public key>': publicKey
  })

async function joinAsObserver(): Promise<NodeProcess> {
  const { fullNetworkId } = await callJson<{ fullNetworkId: string }>(['id', a.dir])
  const words = { '203.0.113.7:22860': `${HOST}:${a.ports.peerport}`, '<network id>': fullNetworkId }
  return await net.join(members, 'hp-p2p join newnode 203.0.113.7:22860 --network <network id>', words)
}

async function rekey(old: NodeProcess): Promise<NodeProcess> {
  const manual = new Section('A new key')
  await net.stop(manual, old)
  // The manual removes the old key first.
  expect((await manual.attempt('hp-p2p rekey mynode', { mynode: old.dir })).stderr).toContain('is a validator')
  await callJson(['rekey', old.dir, '--force'])
  return await net.run(old.dir)
}

/** Waits until every running node names these validators, with this cause and remedy, in `status` and `doctor`. */
async function expectNamed(culprits: NodeProcess[], cause: Absentee['cause'], found: RegExp, remedy: RegExp) {
  const fits = (absentee: Absentee) =>
    absentee.cause === cause && found.test(absentee.found) && remedy.test(absentee.remedy)
  for (const node of net.running) {
    await node.waitFor(`validators that are ${cause}`, ({ notVoting = [] }) =>
      culprits.every(({ publicKey }) => notVoting.some((each) => each.publicKey === publicKey && fits(each)))
    )
    const { stdout } = await callCli(['status', node.dir])
    const { checks } = JSON.parse((await callCli(['doctor', node.dir, '--json'])).stdout) as DoctorReport
    for (const { publicKey } of culprits) {
      expect(stdout).toMatch(new RegExp(`${publicKey.slice(0, 16)}.*${found.source}.*\\n +-> .*${remedy.source}`))
      const check = { found: expect.stringContaining(publicKey), advice: expect.stringMatching(remedy) }
      expect(checks).toContainEqual(expect.objectContaining(check))
    }
  }
}

async function expectSilent(node: NodeProcess): Promise<void> {
  await a.waitFor('the silence to be known', ({ notVoting = [] }) =>
    notVoting.some(({ publicKey, found }) => publicKey === node.publicKey && /abstains: /.test(found))
  )
  await net.expectProgress()
}

describe("the manual's procedures under load, with four validators", { timeout: 400_000 }, () => {
  it('a validator fetches its ledgers anew', async () => {
    new Section('Recovery').says('move `hist/ledgers` away, and start this one')
    await net.underLoad(async () => {
      await c.stop()
      await rename(join(c.dir, 'hist', 'ledgers'), `${c.dir}-ledgers`)
      await net.run(c.dir)
      await expectSilent(c)
      await net.shortenAbstention(c, 4)
    })
  })

  it('a validator is restarted with another hp.cfg, and another is moved', async () => {
    const manual = new Section('Restart or move a node')
    await net.underLoad(async () => {
      await net.stop(manual, b)
      await editConfig(b.dir, { history: 100_000 })
      await net.expectProgress()
      await net.run(b.dir)
      await net.expectAllVote(4)
      c = await net.move(c)
      await net.expectAllVote(4)
    })
  })

  it('a slow validator is named on every node, in the console and in a metric, until it keeps up again', async () => {
    const program = join(d.dir, 'bin', 'obedient.sh')
    const original = await readFile(program, 'utf8')
    const install = async (text: string) => {
      await writeFile(`${program}.new`, text, { mode: 0o755 })
      await rename(`${program}.new`, program)
    }
    const get = async (path: string) => (await fetch(`http://${HOST}:${adminport}${path}`)).text()
    // The warning comes only after 15 s and a further 64 ledgers.
    const shows = (what: string, show: () => Promise<string>, words: string) =>
      cluster.waitUntil(what, async () => new RegExp(words).test(await show()), 180_000)
    const key = d.publicKey
    await net.underLoad(async () => {
      await install(original.replace('input=\n', 'input=; sleep 1\n'))
      for (const { dir } of net.running) {
        for (const command of ['status', 'doctor']) {
          const words = `${key.slice(0, 16)}.* is slow: .*\\n +-> .*more CPU time`
          await shows(`${command} of ${dir}`, async () => (await callCli([command, dir])).stdout, words)
        }
      }
      await shows('the metric', () => get('/metrics'), `hp_p2p_validator_slow{validator="${key}"} 1`)
      await shows('the console', () => get('/api/snapshot'), `"publicKey":"${key}"[^}]*"isSlow":true`)
      await install(original)
      await b.waitFor('its recovery', ({ slow = [] }) => slow.every(({ publicKey }) => publicKey !== key))
    })
  })

  it('agreed settings change, and the threshold only while enough validators vote', async () => {
    const set = async (name: string, value: string) =>
      members.attempt('hp-p2p config set mynode roundtime 500 --wait', {
        mynode: await net.operators(),
        roundtime: name,
        500: value
      })
    await net.underLoad(async () => {
      expect(await set('roundtime', '900')).toMatchObject({ code: 0, stderr: '' })
      expect(await set('threshold', '100')).toMatchObject({
        code: 0,
        stderr: expect.stringContaining('every validator')
      })
      await net.expectProgress()
      expect(await set('threshold', '67')).toMatchObject({ code: 0, stderr: '' })
      // Two operators approve it in time, and the third is forced. The fourth validator is gone by then.
      await callJson(['config', 'set', a.dir, b.dir, 'threshold', '100'])
      await d.stop()
      for (const node of [a, b]) await node.waitFor('its doubt', (status) => !!status.pendingChanges[0]?.heldBack)
      expect((await set('threshold', '100')).stderr).toMatch(/need 4 of 4 .* and only 3 would vote/)
      await callJson(['config', 'set', c.dir, 'threshold', '100', '--force'])
      await net.expectProgress()
      expect((await callCli(['status', a.dir])).stdout).toMatch(/threshold 100: .*holds its approval back/)
      expect(await set('threshold', '67')).toMatchObject({ code: 0, stderr: '' })
      await net.run(d.dir)
      await net.expectAllVote(4)
    })
  })

  it('a new key is added before the old one is removed', async () => {
    const old = d
    await net.underLoad(async () => {
      d = await rekey(old)
      await add(d.publicKey)
      // Four of five are needed now, so the new key must vote.
      await net.expectProgress()
      await remove(old)
      await net.expectAllVote(4)
    })
  })

  it('a validator that is lost without a backup is replaced, and the old key is removed first', async () => {
    new Section('Backup').says('If you have no backup, [replace the validator](operation.md#replace-a-validator)')
    new Section('Replace a validator').says('If the old validator is gone, remove it first.')
    await net.underLoad(async () => {
      await d.kill()
      await remove(d)
      d = await joinAsObserver()
      await add(d.publicKey)
      await net.expectAllVote(4)
    })
  })

  it('a backup without keys becomes a fifth validator, which is needed at once', async () => {
    const manual = new Section('Backup')
    const words = { mynode: b.dir, 'mynode.backup': `${b.dir}.backup`, restored: `${b.dir}-restored` }
    await net.underLoad(async () => {
      await manual.run('hp-p2p backup mynode mynode.backup', words, '--no-keys')
      await manual.run('hp-p2p restore mynode.backup restored', words)
      await editConfig(words.restored, { peerport: await findFreePort(), tcpport: 0, pubport: await findFreePort() })
      const fifth = await net.run(words.restored)
      await b.stop()
      await add(fifth.publicKey)
      await net.expectProgress()
      await net.run(b.dir)
      await net.expectAllVote(5)
      await remove(fifth)
      await net.expectAllVote(4)
    })
  })

  it('a validator is restored from a backup of its running node', async () => {
    const manual = new Section('Backup')
    const words = { mynode: d.dir, 'mynode.backup': `${d.dir}.backup`, restored: d.dir }
    await net.underLoad(async () => {
      await manual.run('hp-p2p backup mynode mynode.backup', words)
      new Section('After a restore').says('users who reconnect to it may get those again')
      net.expectRepeatedAnswers(d)
      await d.kill()
      await rm(d.dir, { recursive: true })
      await manual.run('hp-p2p restore mynode.backup restored', words)
      await net.run(d.dir)
      await expectSilent(d)
      await net.shortenAbstention(d, 4)
    })
  })

  it('ledgers stand, validators and an observer name the culprits, and their remedy works', async () => {
    new Section('Recovery').says('run `hp-p2p forget-votes mynode` on each validator that abstains')
    await net.underLoad(async () => {
      for (const node of [c, d]) await node.stop()
      for (const { dir } of [c, d]) await rm(join(dir, 'hist', 'journal'))
      await net.run(d.dir)
      await expectNamed([c], 'down', /not connected/, /start it with `hp-p2p run`/)
      await expectNamed([d], 'silent', /its journal is gone/, /bring back the other validators/)
      await net.run(c.dir)
      await expectNamed([c, d], 'silent', /its journal is gone/, /`hp-p2p forget-votes` on each/)
      net.hasForgottenVotes = true
      for (const { dir } of [c, d]) await callJson(['forget-votes', dir])
      await net.shortenAbstention(d, 4)
    })
  })
})
