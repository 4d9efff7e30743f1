import { WIRE } from '../../../src/base/model/wire.ts'
import { KEYS } from '../../../src/storage/ledger/keys.ts'
import { Losses } from './losses.ts'
import type { Stage } from './stage.ts'
import { type CrashKind, JOURNAL_PATH, LEDGERS_PATH, type WholeNode } from './whole-node.ts'

/** A node that was told to stop has stopped after this. */
export const STOP_MAX_MS = 60_000

/** One more start would set going again what stands still after the last one. */
const AMNESIAS_MAX = 2

/** How long it takes to start a node again that has to, once the faults are over. */
const AFTER_FAULTS_DOWN_MS = 500

/** What befalls the nodes and the links between them, and what operators do about it. */
export class Faults {
  readonly #stage: Stage
  /** Nodes whose journal was lost: one at most. */
  readonly lost = new Set<WholeNode>()
  /** How often no node was running: nobody knows any more what was said on the party line. */
  blackouts = 0
  readonly #losses: Losses
  #amnesiasLeft = AMNESIAS_MAX
  readonly #flipped: { node: WholeNode; seq: number; key: string; bytes: Buffer }[] = []

  constructor(stage: Stage) {
    this.#stage = stage
    this.#losses = new Losses(stage)
  }

  plan(): void {
    const { partitionEveryMs, crashEveryMs, diskFullEveryMs, clockStepEveryMs, allShare, skewMs } = this.#stage.profile
    const random = this.#stage.random
    for (const { machine } of this.#stage.nodes) machine.files.syncFailRate = this.#stage.profile.syncFailRate
    this.#while(partitionEveryMs, () => {
      const kind = this.#stage.hub.partition(this.#stage.nodes.map(({ publicKey }) => publicKey))
      this.#stage.note(`partition of kind ${kind}`)
    })
    this.#while(crashEveryMs, () => {
      if (random.chance(allShare)) {
        const kind = this.#drawKind()
        if (kind === 'power') this.#stage.marks.add('all nodes at once without power')
        for (const node of this.#stage.nodes) if (node.isRunning) this.crash(node, kind)
        return
      }
      const node = random.pick(this.#stage.nodes)
      if (!node.isRunning) return
      if (node.isUp && random.chance(0.2)) this.#stop(node)
      else this.crash(node)
    })
    this.#while(diskFullEveryMs, () => {
      const node = random.pick(this.#stage.nodes)
      if (this.#stage.nodes.some(({ machine }) => machine.files.isFull)) return
      this.#stage.note(`the disk of ${node.name} is full`)
      node.machine.files.isFull = true
      this.#stage.clock.schedule(random.between(10, 2000), () => {
        node.machine.files.isFull = false
        this.#stage.note(`the disk of ${node.name} has room`)
      })
    })
    this.#while(clockStepEveryMs, () => {
      const node = random.pick(this.#stage.nodes)
      node.machine.skewMs = skewMs * (2 * random.fraction() - 1)
      this.#stage.marks.add('clock stepped')
    })
  }

  #while(ms: number, run: () => void): void {
    this.#stage.every(ms, () => {
      if (this.#stage.healed === null) run()
    })
  }

  #drawKind(): CrashKind {
    return this.#stage.random.chance(this.#stage.profile.powerShare) ? 'power' : 'kill'
  }

  crash(node: WholeNode, kind = this.#drawKind()): void {
    this.#end(node, kind)
    this.#startLater(node)
  }

  /** The node stays down for exactly this time. */
  crashFor(node: WholeNode, downMs: number): void {
    this.#end(node, this.#drawKind())
    this.#startIn(node, downMs)
  }

  #end(node: WholeNode, kind: CrashKind): void {
    this.#stage.note(`${node.name}: ${kind}`)
    this.#stage.marks.add(kind === 'power' ? 'power cut' : 'killed')
    node.crash(kind)
    if (!this.#stage.nodes.some((other) => other.isRunning)) this.blackouts += 1
    this.#stage.checks.crashed(node, kind)
    if (this.#mayDamage(node)) {
      this.#flipBit(node)
      this.#damageLedger(node)
    }
    this.#mayLose(node)
  }

  /** The node has sent a proposal or vote: it may forget it while the ledger is still open, and say something else. */
  onWord(node: WholeNode): void {
    const { random, profile, clock } = this.#stage
    if (this.#stage.healed !== null || this.#amnesiasLeft === 0 || !random.chance(profile.amnesiaRate)) return
    clock.schedule(random.fraction() * 2 * profile.delayMs, () => {
      if (this.#stage.healed !== null || !node.isRunning || !this.#mayDamage(node)) return
      this.#amnesiasLeft -= 1
      this.crash(node, 'kill')
      this.#losses.lose(node, 'journal')
      this.lost.add(node)
    })
  }

  /** Its operator stops it, runs `forget-votes`, and starts it. */
  forgetVotes(node: WholeNode): void {
    this.#stage.note(`the operator of ${node.name} lets it vote`)
    this.#stage.marks.add('votes forgotten by an operator')
    node.crash('kill')
    this.#stage.checks.crashed(node, 'kill')
    this.#losses.forgetVotes(node)
    node.start()
  }

  #mayLose(node: WholeNode): void {
    const { random, profile } = this.#stage
    if (!random.chance(profile.lossOnDiskRate) || !this.#mayDamage(node)) return
    // It was told to stop before the faults ended, and is one of those that are to go on.
    if (this.#stage.healed !== null) return
    this.#losses.lose(node)
    this.lost.add(node)
  }

  #stop(node: WholeNode): void {
    this.#stage.note(`${node.name} is told to stop`)
    const { lives } = node
    node.stop(() => {
      this.#stage.note(`${node.name} has stopped`)
      this.#stage.marks.add('stopped in order')
      this.#losses.backUp(node)
      this.#mayLose(node)
      this.#startLater(node)
    })
    this.#stage.clock.schedule(STOP_MAX_MS, () => {
      if (node.lives === lives && node.isStopping) this.#stage.checks.fail('no-progress', `${node.name} does not stop`)
    })
  }

  #startLater(node: WholeNode): void {
    const downMs = this.#stage.healed === null ? this.#stage.profile.downMs : AFTER_FAULTS_DOWN_MS
    this.#startIn(node, this.#stage.random.fraction() * 2 * downMs)
  }

  #startIn(node: WholeNode, ms: number): void {
    this.#stage.clock.schedule(ms, () => {
      if (this.#stage.healed === null || this.#stage.healed.includes(node)) node.start()
    })
  }

  /** What is damaged makes a validator silent for a while: one at a time, lest the others be too few. */
  #mayDamage(node: WholeNode): boolean {
    const { n, changeEveryMs } = this.#stage.profile
    return (node.index < n || changeEveryMs > 0) && (this.lost.size === 0 || this.lost.has(node))
  }

  /** A bit of a kept ledger flips: of one of the last it is dropped, and fetched from others; an older one is mended. */
  #damageLedger(node: WholeNode): void {
    const { random, profile } = this.#stage
    if (!random.chance(profile.damageRate)) return
    const level = node.machine.level(LEDGERS_PATH)
    const kept = level.keys({ gte: '/ledger/', lt: '/ledger0' }).map((key) => Number(key.slice('/ledger/'.length)))
    const last = kept.at(-1)
    if (last === undefined) return
    const seq = random.chance(0.4) ? last : random.pick(kept)
    // A UNL that has shrunk to one closes ledgers that nobody else has, and nothing could bring back their only copy.
    if (this.#stage.checks.configAt(seq).unl.length === 1 && profile.n > 1) return
    const key = seq === last ? KEYS.ledger(seq).toString() : this.#pickRecord(node, seq)
    level.flipBit(key, random)
    this.#stage.checks.forgets(node)
    this.#flipped.push({ node, seq, key, bytes: Buffer.from(level.get(key) as Uint8Array) })
    this.lost.add(node)
    this.#stage.note(`a bit of ledger ${seq} of ${last} at ${node.name} flips: ${key}`)
  }

  #pickRecord(node: WholeNode, seq: number): string {
    const keys = [KEYS.ledger(seq), KEYS.outputs(seq), KEYS.inputs(seq)]
    // Many ledgers may share a list of users, the last one among them.
    const users = this.#stage.checks.chain.get(seq)?.header.usersHash
    if (users !== undefined) keys.push(KEYS.users(users))
    const level = node.machine.level(LEDGERS_PATH)
    return this.#stage.random.pick(keys.map(String).filter((key) => level.get(key) !== undefined))
  }

  /** A kept record that is still as a flipped bit has left it, or null. */
  damaged(of: WholeNode): string | null {
    const first = of.node?.ledgers.first() ?? 1
    const left = this.#flipped.find(({ node, seq, key, bytes }) => {
      const now = node.machine.level(LEDGERS_PATH).get(key)
      return node === of && seq >= first && now !== undefined && bytes.equals(now)
    })
    return left?.key ?? null
  }

  /** A bit of the journal flips; not of its last write, where a hole of an earlier power cut could hide it. */
  #flipBit(node: WholeNode): void {
    if (!this.#stage.random.chance(this.#stage.profile.flipRate)) return
    const inode = node.machine.files.find(JOURNAL_PATH)
    if (inode === undefined) return
    const bytes = Buffer.from(inode.data.view)
    if (bytes.length < 200) return
    // A write begins with the first bytes of the salt, with which the first record ends.
    const saltAt = 16 + bytes.readUInt32BE(4) - 16
    const last = bytes.lastIndexOf(bytes.subarray(saltAt, saltAt + 4))
    if (last < 200) return
    const at = this.#stage.random.between(0, last - 1)
    bytes[at] = (bytes[at] as number) ^ (1 << this.#stage.random.between(0, 7))
    node.machine.files.write(inode, 0, bytes)
    node.machine.files.sync(inode, false)
    // Of the first record: none can be read, and the node begins another journal.
    this.#stage.checks.forgets(node)
    this.lost.add(node)
    this.#stage.note(`a bit of the journal of ${node.name} flips`)
  }

  /** A node that could not start or had to stop: what its operator does. */
  onFailed(node: WholeNode, error: Error): void {
    this.#stage.note(`${node.name} ends: ${error.message}`)
    if (/disk is full|no space left/i.test(error.message)) {
      this.#stage.marks.add('disk full')
      this.#startLater(node)
    } else if (error.message.includes('EIO')) {
      this.#stage.marks.add('sync failed')
      this.#startLater(node)
    } else if (/the journal .* damaged/.test(error.message) && this.lost.has(node)) {
      this.#stage.marks.add('journal gone or damaged')
      node.machine.files.rename(JOURNAL_PATH, `${JOURNAL_PATH}.damaged.${node.lives}`)
      node.machine.files.syncAll()
      this.#startLater(node)
    } else if (
      /this release speaks \d+: update hp-p2p/.test(error.message) &&
      this.#stage.profile.firstWire < WIRE.newest
    ) {
      this.#startLater(node)
    } else if ((error as { restart?: boolean }).restart === true) {
      const isMended = error.message.includes('repaired')
      this.#stage.marks.add(isMended ? 'began anew with a mended ledger' : 'went on from a later ledger')
      this.#startLater(node)
    } else this.#stage.checks.fail('fatal', `${node.name} ends: ${error.stack ?? error.message}`)
  }
}
