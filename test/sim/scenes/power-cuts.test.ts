/** Four real drivers, journals and pools lose messages and power. What they have said must bind them afterwards. */

import { describe, expect, test } from 'vitest'
import type { Hash } from '../../../src/base/model/index.ts'
import { tipOf } from '../../../src/consensus/close-ledger.ts'
import { Journal } from '../../../src/engine/replication/driver/journal.ts'
import { restoreJournaled } from '../../../src/engine/replication/driver/journaled.ts'
import { TestUser } from '../../unit/engine/replication/forwarding/helpers.ts'
import { Random } from '../random.ts'
import { SimDisk } from '../sim-disk.ts'
import { type Described, type Member, VirtualNet } from './virtual-net.ts'

const POWER_CUTS = 60
const LEDGERS_AFTER = 4
const HEAL_MS = 40_000
const USERS = 3
const TIMEOUTS = { proposeMs: 40, prevoteMs: 40, precommitMs: 40, stepMs: 20, maxMs: 400, resendMs: 80 }

/** Gives a validator a disk that forgets, and holds it to all that it sends. */
class Witness {
  readonly member: Member
  readonly disk: SimDisk
  locksRestored = 0
  /** What each proposal and vote has said, by its name. */
  readonly #said = new Map<string, string>()
  /** The ledger of the last pledge or precommit for each seq. */
  readonly #bound = new Map<number, Hash>()

  constructor(member: Member, random: Random) {
    this.member = member
    this.disk = new SimDisk(random)
    member.openJournal = () => this.disk.open()
    // Now and then the disk is so slow that the others go on meanwhile.
    member.storeMs = () => (random.chance(0.2) ? random.between(30, 80) : random.between(0, 3))
    // Now and then a user is away, so a proposal that was made anew would differ.
    const users = Array.from({ length: USERS }, () => new TestUser(member.key, member.net.networkId).entry)
    users.sort((a, b) => (a.key < b.key ? -1 : 1))
    member.listeners = () => users.toSpliced(random.chance(0.3) ? random.between(0, USERS - 1) : USERS, 1)
  }

  /** What is sent is on disk already, stands on a ledger that is on disk, and contradicts nothing sent before. */
  hear(message: Described): void {
    if ((message.type !== 'proposal' && message.type !== 'vote') || message.signed.key !== this.member.key) return
    const { errors, members } = this.member.net
    const { seq, type, signed } = message
    const [name, what] =
      type === 'vote'
        ? [`${message.kind} ${seq}/${message.round}`, message.hash ?? 'nil']
        : [`proposal ${seq}`, Buffer.from(signed.payload).toString('hex')]
    const before = this.#said.get(name)
    if (before !== undefined) return void (before === what || errors.push(`${name} is said in two ways`))
    this.#said.set(name, what)
    if (!this.disk.durable.includes(Buffer.from(signed.payload))) errors.push(`${name} is not on disk`)
    if (seq !== this.member.ledgers.length + 1) errors.push(`${name} stands on ledger ${this.member.ledgers.length}`)
    if (type !== 'vote' || message.hash === null) return
    const isPledge = message.round === 0 && message.proposals.length === members.length
    if (message.kind === 'precommit' || isPledge) this.#bound.set(seq, message.hash)
  }

  async restart(): Promise<void> {
    this.member.kill()
    this.disk.cutPower()
    await this.#checkJournal()
    await this.member.start()
  }

  /** Whatever was sent about the open ledger is read back. */
  async #checkJournal(): Promise<void> {
    const { net, key, pool, ledgers, config } = this.member
    const { records } = await Journal.open(this.disk.open(), net.networkId, key)
    const tip = tipOf(ledgers.at(-1)?.ledger ?? net.genesis)
    const restored = await restoreJournaled(records, tip, pool, config, key)
    const seq = tip.seq + 1
    if (this.#said.has(`proposal ${seq}`)) expect(restored?.journaled.proposal ?? null).not.toBeNull()

    // In a round that it has left, it says nothing any more.
    const roundOf = (name: string): number => Number(name.split(` ${seq}/`)[1] ?? -1)
    const last = Math.max(0, ...[...this.#said.keys()].map(roundOf))
    const known = (restored?.votes ?? []).map(({ vote }) => [`${vote.kind} ${seq}/${vote.round}`, vote.hash ?? 'nil'])
    expect(known).toEqual(expect.arrayContaining([...this.#said].filter(([name]) => roundOf(name) === last)))

    const lock = restored?.journaled.lock ?? null
    if (lock !== null) this.locksRestored++
    if (this.#bound.has(seq)) expect(lock?.ledger.hash).toBe(this.#bound.get(seq))
  }
}

/** A disk's operations take virtual time, which must pass meanwhile. */
async function finish(net: VirtualNet, work: Promise<unknown>[]): Promise<void> {
  let isDone = false
  const all = Promise.all(work).finally(() => {
    isDone = true
  })
  await Promise.all([all, net.run(HEAL_MS, () => isDone)])
}

describe('real drivers, journals and pools', () => {
  test('keep their word over power cuts, and go on', { timeout: 600_000 }, async () => {
    const random = new Random(1)
    const net = new VirtualNet(4, { roundtimeMs: 5 })
    net.timeouts = TIMEOUTS
    const witnesses = net.members.map((member) => new Witness(member, random))
    let lossRate = 0.1
    net.link = (from, _to, message) => {
      witnesses[net.members.indexOf(from)]?.hear(message)
      return random.chance(lossRate) ? null : random.between(0, 4)
    }
    await finish(net, [net.start()])
    for (let cut = 0; cut < POWER_CUTS; cut++) {
      await net.run(random.between(0, 160))
      const fallen = random.chance(0.3) ? witnesses : [random.pick(witnesses)]
      await finish(
        net,
        fallen.map((witness) => witness.restart())
      )
    }
    lossRate = 0
    const goal = Math.max(...net.members.map(({ ledgers }) => ledgers.length)) + LEDGERS_AFTER
    expect(await net.run(HEAL_MS, () => net.members.every(({ ledgers }) => ledgers.length >= goal))).toBe(true)
    expect(witnesses.some(({ locksRestored }) => locksRestored > 0)).toBe(true)
  })
})
