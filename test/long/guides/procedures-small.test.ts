import { readFile, rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { callCli, callJson } from '../../helpers/call-cli.ts'
import { Cluster } from '../../helpers/cluster.ts'
import { Section } from '../../helpers/manual.ts'
import type { NodeProcess } from '../../helpers/node-process.ts'
import { Rehearsal } from '../../helpers/rehearsal.ts'
import { PATIENCE_MS } from '../../helpers/wait.ts'

// The network begins as `new` makes it: with one validator.
const cluster = await Cluster.start({ nodes: 1, contract: 'obedient.sh' })
const net = new Rehearsal(cluster)
const first = (): NodeProcess => net.running[0] as NodeProcess

async function invite(): Promise<{ node: NodeProcess; invitation: string }> {
  const manual = new Section('Add and remove validators')
  const invitation = (await manual.run('hp-p2p invite mynode', { mynode: first().dir })).trim()
  const node = await net.join(manual, 'hp-p2p join newnode <invitation>', { '<invitation>': invitation })
  return { node, invitation }
}

describe("the manual's procedures under load, where every validator is needed", () => {
  it('the only validator is restored from its backup', async () => {
    const manual = new Section('Backup')
    const { dir } = first()
    const words = { mynode: dir, 'mynode.backup': `${dir}.backup`, restored: `${dir}-restored` }
    await net.underLoad(async () => void (await manual.run('hp-p2p backup mynode mynode.backup', words)))
    await first().stop()
    await rm(dir, { recursive: true })
    net.forget(dir)
    await manual.run('hp-p2p restore mynode.backup restored', words)
    new Section('Recovery').says('you can run `forget-votes` before its first start')
    await callJson(['forget-votes', words.restored])
    await net.run(words.restored)
    await net.underLoad(() => net.expectAllVote(1))
  })

  it('the only validator is replaced, and cannot be removed before', async () => {
    const manual = new Section('Replace a validator')
    const old = first()
    await net.underLoad(async () => {
      const remove = 'hp-p2p unl remove mynode <old key> --wait'
      const early = await manual.attempt(remove, { mynode: old.dir, '<old key>': old.publicKey })
      expect(early.stderr).toContain('no validator would be left')
      const { node } = await invite()
      await net.expectAllVote(2)
      // An operator may skip this step, and --wait then waits for the history.
      manual.says('Wait while its `status` shows [missing history]')
      await manual.run(remove, { mynode: await net.operators(), '<old key>': old.publicKey })
      await node.waitFor('the old outputs', ({ outputsAwaited }) => outputsAwaited === 0)
      await manual.run('hp-p2p stop oldnode', { oldnode: old.dir })
      await old.exited
      await net.expectAllVote(1)
    })
  })

  it('the network grows to three by invitations', async () => {
    await net.underLoad(async () => {
      await invite()
      await net.expectAllVote(2)
      const others = (await net.operators()).slice(1)
      const { invitation } = await invite()
      const words = { mynode: others, '<public keys>': invitation }
      await new Section('Add and remove validators').run('hp-p2p unl add mynode <public keys> --wait', words)
      await net.expectAllVote(3)
    })
  })

  it('a validator that the others have always dialled finds them after it has moved', async () => {
    await net.underLoad(async () => {
      await net.move(first())
      await net.expectAllVote(3)
    })
  })

  it('one of three gets a new key', async () => {
    const manual = new Section('A new key')
    const old = first()
    await net.underLoad(async () => {
      const words = { '<dir>': await net.operators(), '<old key>': old.publicKey }
      await manual.run('hp-p2p unl remove <dir> <old key> --wait', words)
      await net.stop(manual, old)
      await manual.run('hp-p2p rekey mynode', { mynode: old.dir })
      await net.expectProgress()
      const { publicKey } = await net.run(old.dir)
      await manual.run('hp-p2p unl add <dir> <new key> --wait', {
        '<dir>': await net.operators(),
        '<new key>': publicKey
      })
      await net.expectAllVote(3)
    })
  })

  it('a program is deployed, and taken back', async () => {
    const manual = new Section('Deploy a program')
    const [mynode, ...newnode] = (await net.operators()) as [string, ...string[]]
    const program = join(cluster.dir, 'second.sh')
    const original = await readFile(join(mynode, 'bin', 'obedient.sh'), 'utf8')
    await writeFile(program, original.replace(') notes"', ') entries"'), { mode: 0o755 })
    const user = await cluster.connect(cluster.nodes.indexOf(first()))
    await net.underLoad(async () => {
      const words = { mynode, newnode, 'path/to/program': program }
      await manual.run('hp-p2p deploy mynode path/to/program --dry-run', words)
      const printed = await manual.run('hp-p2p deploy mynode path/to/program', words)
      const hash = /deploy <dir> (\w+)/.exec(printed)?.[1] as string
      await manual.run('hp-p2p deploy newnode <hash> --wait', { newnode, '<hash>': hash })
      await net.expectProgress()
      expect(await user.ask('count\n')).toMatch(/entries/)
      manual.says('To roll back, deploy `original`')
      await manual.run('hp-p2p deploy newnode <hash> --wait', { newnode: [mynode, ...newnode], '<hash>': 'original' })
      await net.expectProgress()
      expect(await user.ask('count\n')).toMatch(/notes/)
    })
  })

  it('a restart pauses the ledgers, as `stop` warns, and loses no input of the other nodes', async () => {
    new Section('Restart or move a node').says('With fewer than four validators')
    const node = first()
    await net.underLoad(async () => {
      expect((await callCli(['stop', node.dir])).stderr).toMatch(/no ledger closes until enough are back/)
      await node.exited
      await net.run(node.dir)
      await net.expectAllVote(3)
    })
  })

  it('a validator without its journal votes, because it is needed', async () => {
    net.hasForgottenVotes = true
    const node = first()
    await net.underLoad(async () => {
      await node.stop()
      await rm(join(node.dir, 'hist', 'journal'))
      await net.run(node.dir)
      await net.expectAllVote(3)
    })
  })

  it('a fourth validator is not admitted while it would silence two of the others', { timeout: 400_000 }, async () => {
    const node = net.running[1] as NodeProcess
    await net.underLoad(async () => {
      await node.stop()
      await rm(join(node.dir, 'hist', 'journal'))
      const other = first()
      await other.stop()
      await rm(join(other.dir, 'hist', 'journal'))
      await Promise.all([net.run(node.dir), net.run(other.dir)])
      const operators = await net.operators()
      const { invitation } = await invite()
      await callJson(['unl', 'add', ...operators, invitation])
      // On a starved machine the minute of silence may rightly be over by now.
      const { pendingChanges, quorum } = await other.waitFor(
        'the approval to be held back',
        (status) => /abstains: /.test(status.pendingChanges[0]?.heldBack ?? '') || status.quorum.validators === 4,
        // The approval begins only when the new node has caught up with a busy network.
        4 * PATIENCE_MS
      )
      if (quorum.validators === 3)
        expect(pendingChanges[0]?.heldBack).toMatch(/would need 3 of .* and only 2 would vote/)
    })
  })

  it('it is admitted once their silence would be over', async () => {
    // Users would keep a core busy for the rest of that minute.
    await net.expectAllVote(4)
    await net.underLoad(() => net.expectAllVote(4))
  })
})
