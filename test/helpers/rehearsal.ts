import { execFileSync } from 'node:child_process'
import { readFile, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { expect } from 'vitest'
import { CLOCK_MARGIN_MS } from '../../src/consensus/abstention.ts'
import { withStoppedLedgers } from '../../src/engine/replication/stopped.ts'
import type { Cluster } from './cluster.ts'
import { expectNoDoubleVotes } from './double-votes.ts'
import { Section, type Words } from './manual.ts'
import { editConfig } from './node-dir.ts'
import { NodeProcess } from './node-process.ts'
import { findFreePort, HOST } from './ports.ts'
import { Talker } from './talker.ts'

const PAUSE_MS = 250
const CALM_PAUSE_MS = 3000
/** A validator that lost its journal is silent for a minute, and a starved node may need longer to catch up. */
const RETURN_MS = 180_000
/** So much of a shortened abstention is left, so that it usually ends in the running node. */
const ABSTENTION_LEFT_MS = 5000

/** Carries out operators' procedures on a network of obedient.sh, while a user of each node keeps sending. */
export class Rehearsal {
  readonly cluster: Cluster
  /** Set this once a validator votes without its journal, as a needed one does. It may contradict itself then. */
  hasForgottenVotes = false
  /** The users of restored nodes, who may get answers again. */
  readonly #mayHearTwice = new Set<Talker | undefined>()
  readonly #talkers = new Map<NodeProcess, Talker>()
  #count = 0

  constructor(cluster: Cluster) {
    this.cluster = cluster
  }

  get running(): NodeProcess[] {
    return this.cluster.nodes.filter((node) => node.isRunning)
  }

  /** The directories of the running validators. */
  async operators(): Promise<string[]> {
    const statuses = await this.cluster.statuses()
    return this.running.filter((_, index) => statuses[index]?.role === 'validator').map(({ dir }) => dir)
  }

  /** Afterwards every input must have been answered and executed once, unless its own node was stopped under it. */
  async underLoad(procedure: () => Promise<void>): Promise<void> {
    const talkers: Talker[] = []
    const talkToAll = async (): Promise<void> => {
      for (const node of this.running.filter((each) => !this.#talkers.has(each))) {
        const user = await this.cluster.connect(this.cluster.nodes.indexOf(node), { reconnect: true })
        const talker = new Talker(user, `user${this.#count++}`, PAUSE_MS)
        this.#talkers.set(node, talker)
        talkers.push(talker)
      }
      await this.expectProgress()
    }
    try {
      await talkToAll()
      await procedure()
      await talkToAll()
    } finally {
      this.#talkers.clear()
      for (const talker of talkers) void talker.stop()
    }
    await Promise.all(talkers.map((talker) => talker.stop()))
    await this.#check(talkers)
    await Promise.all(talkers.map(({ user }) => user.close()))
  }

  /** Waits until the user of each running node gets the answer to an input that is not sent yet. */
  async expectProgress(): Promise<void> {
    const talkers = this.running.flatMap((node) => this.#talkers.get(node) ?? [])
    const goals = talkers.map(({ answered }) => answered.size + 2)
    const areAnswered = () => talkers.every(({ answered }, index) => answered.size >= (goals[index] as number))
    await this.cluster.waitUntil('answers on every node', areAnswered, RETURN_MS)
  }

  /** Waits until every running node is synced, and sees so many validators, all of which vote. */
  async expectAllVote(validators: number): Promise<void> {
    for (const node of this.running) {
      await node.waitFor(
        `${validators} validators that vote`,
        ({ sync, quorum, notVoting }) =>
          sync === 'synced' && quorum.validators === validators && notVoting?.length === 0,
        RETURN_MS
      )
    }
  }

  async stop(manual: Section, node: NodeProcess): Promise<void> {
    await manual.run('hp-p2p stop mynode', { mynode: node.dir })
    await node.exited
  }

  /** Runs the node in `dir`, with the key and the ports that its hp.cfg names now. */
  async run(dir: string): Promise<NodeProcess> {
    const opened = await NodeProcess.open(dir)
    const known = this.cluster.nodes.find((each) => each.dir === dir && each.publicKey === opened.publicKey)
    const node = known ?? opened
    if (known === undefined) {
      this.forget(dir)
      this.cluster.nodes.push(node)
    }
    await node.start()
    await node.waitFor('an answer', () => true)
    return node
  }

  /**
   * Restarts a validator that has lost its journal, with that loss dated back, and waits until all vote. Ledgers must have
   * closed since the loss. test/sim/scenes/lost-journal.test.ts waits for the whole minute.
   */
  async shortenAbstention(node: NodeProcess, validators: number): Promise<void> {
    // This restart is no part of a procedure, and a starved node would take minutes to catch up with busy users.
    for (const talker of this.#talkers.values()) talker.pauseMs = CALM_PAUSE_MS
    await node.stop()
    await withStoppedLedgers(node.dir, async (ledgers) => {
      const note = Buffer.from((await ledgers.getMeta('journal')) ?? []).toString()
      const [, salt, lostMs] = /^(\w+) (\d+)$/.exec(note) ?? expect.fail(`the journal's note is "${note}"`)
      // On a starved machine the abstention may be over, and the note then says 0.
      const earlierMs = Math.min(Number(lostMs), Date.now() - CLOCK_MARGIN_MS + ABSTENTION_LEFT_MS)
      await ledgers.putMeta('journal', Buffer.from(`${salt} ${earlierMs}`))
    })
    await this.run(node.dir)
    await this.expectAllVote(validators)
    for (const talker of this.#talkers.values()) talker.pauseMs = PAUSE_MS
  }

  expectRepeatedAnswers(node: NodeProcess): void {
    this.#mayHearTwice.add(this.#talkers.get(node))
  }

  /** Takes a stopped node out of the cluster, because its directory is gone or has another key. */
  forget(dir: string): void {
    const index = this.cluster.nodes.findIndex((node) => node.dir === dir)
    if (index >= 0) this.cluster.nodes.splice(index, 1)
  }

  /** Moves a node to another directory and other ports, as to another machine. */
  async move(node: NodeProcess): Promise<NodeProcess> {
    const manual = new Section('Restart or move a node')
    const dir = `${node.dir}-moved`
    await this.stop(manual, node)
    manual.says('copy its whole directory with `cp -a`')
    execFileSync('cp', ['-a', node.dir, dir])
    await rm(node.dir, { recursive: true })
    this.forget(node.dir)
    await editConfig(dir, { peerport: await findFreePort(), tcpport: 0, pubport: await findFreePort() })
    return await this.run(dir)
  }

  /** Runs a printed `join`. The node is started apart from it, because `join` would stay in the foreground. */
  async join(manual: Section, command: string, words: Words): Promise<NodeProcess> {
    const dir = join(this.cluster.dir, `joined${this.#count++}`)
    const ports = ['--peerport', String(await findFreePort()), '--pubport', String(await findFreePort())]
    await manual.run(command, { ...words, newnode: dir }, '--no-start', ...ports)
    await editConfig(dir, { ip: HOST, pubmaxcpm: 0, upnp: 'off' })
    return await this.run(dir)
  }

  async #check(talkers: Talker[]): Promise<void> {
    await this.cluster.waitUntilSettled()
    const states = await Promise.all(this.running.map(({ dir }) => readFile(join(dir, 'state', 'notes'), 'utf8')))
    expect(new Set(states).size).toBe(1)
    const notes = (states[0] as string).split('\n')
    expect(new Set(notes).size).toBe(notes.length)
    for (const talker of talkers) {
      const { user, sent, answered, name } = talker
      const answers = user.text.split('\n').filter((line) => line !== '')
      if (!this.#mayHearTwice.has(talker)) expect(answers, name).toEqual([...new Set(answers)])
      expect(notes, name).toEqual(expect.arrayContaining([...answered]))
      expect(sent.length - answered.size, `unanswered inputs of ${name}`).toBeLessThanOrEqual(user.closes.length)
    }
    if (!this.hasForgottenVotes) await expectNoDoubleVotes(this.cluster)
  }
}
