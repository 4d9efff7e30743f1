import { encodeRequestBatch, openBatch, REQUEST_BATCH } from '../../../src/base/codec/index.ts'
import type { Signer } from '../../../src/base/crypto/index.ts'
import type { Hash } from '../../../src/base/model/index.ts'
import { wireOf } from '../../../src/base/model/wire.ts'
import type { BatchInput } from '../../../src/consensus/request-batches.ts'
import type { BatchStatus, OfferResult } from '../../../src/engine/api/data.ts'
import type { Random } from '../random.ts'
import { BatchOutcomes } from './batch-outcomes.ts'
import { keyPairOf, SimSigner } from './quick-keys.ts'
import { OLDER_WIRE } from './rollout-profile.ts'
import type { SimUser } from './sim-users.ts'
import type { Stage } from './stage.ts'
import { LEDGERS_PATH, type WholeNode } from './whole-node.ts'

const LIVES_MS = [50, 1000, 10_000, REQUEST_BATCH.lifeMs, REQUEST_BATCH.lifeMs]
const OTHER_NETWORK = 'ee'.repeat(32)
/** With clocks further apart, a node may rightly find every batch expired or valid for too long. */
const SKEW_MS_MAX = 5000
/** After the faults, a node may refuse this many probes, one a second, for lack of records. */
const LACKING_PROBES_MAX = 20

/** Users who sign batches of requests, and send each to any node again and again, also long after it has run. */
export class BatchUsers {
  readonly #stage: Stage
  readonly #random: Random
  readonly #signers: Signer[]
  readonly #outcomes: BatchOutcomes
  readonly #sent: BatchInput[] = []
  /** What each node must get into a ledger after the faults. Null once it has. */
  readonly #probes = new Map<WholeNode, BatchInput | null>()
  readonly #refusals = new Map<WholeNode, number>()

  /** @param users they sign batches beside their other inputs, and so does a user who never connects */
  constructor(stage: Stage, random: Random, users: readonly SimUser[]) {
    this.#stage = stage
    this.#random = random
    this.#outcomes = new BatchOutcomes(stage)
    this.#signers = [...users.map(({ signer }) => signer), new SimSigner(keyPairOf(150))]
  }

  begin(): void {
    const { batchEveryMs } = this.#stage.profile
    if (batchEveryMs === 0) return
    this.#every(batchEveryMs, () => this.#sendNew())
    this.#every(batchEveryMs, () => this.#sendAgain())
    this.#every(100, () => this.#loseRecords())
    this.#every(1000, () => this.#probe())
  }

  /** What is left to happen after the faults, or null. */
  get open(): string | null {
    const node = this.#mustTake.find((each) => this.#probes.get(each) !== null)
    return node === undefined ? this.#outcomes.open : `no ledger has taken a batch of ${node.name}`
  }

  onUp(node: WholeNode): void {
    const engine = node.node?.engine
    engine?.onBatch('taken', ({ id, seq }) => this.#hear(node, id, { status: 'taken', seq }))
    engine?.onBatch('expired', ({ id }) => this.#hear(node, id, { status: 'expired' }))
  }

  /** What a Byzantine validator adds to a proposal: batches that it has seen, and now and then one that nobody signed for here. */
  lies(): BatchInput[] {
    const random = this.#random
    if (this.#sent.length === 0) return []
    const seen = Array.from({ length: random.between(0, 3) }, () => random.pick(this.#sent))
    if (seen.length > 0) this.#stage.marks.add('batch repeated by a liar')
    return random.chance(0.4) ? [...seen, this.#falsify(random.pick(this.#sent))] : seen
  }

  #falsify({ user, content, batch }: BatchInput): BatchInput {
    const random = this.#random
    const signer = random.pick(this.#signers)
    const kind = random.pick(['altered', 'of another user', 'of another network', 'valid for too long'] as const)
    this.#stage.marks.add('batch falsified by a liar')
    if (kind === 'of another user') return inputOf(keyPairOf(151).publicKey, content, batch.signature)
    if (kind === 'altered')
      return inputOf(user, Buffer.concat([content.subarray(0, -1), Buffer.from('!')]), batch.signature)
    if (kind === 'of another network') return this.#sign(signer, OTHER_NETWORK, batch.expiryMs)
    return this.#sign(signer, batch.networkId, batch.expiryMs + 2 * REQUEST_BATCH.lifeMs)
  }

  get #mustTake(): readonly WholeNode[] {
    const { profile, healed } = this.#stage
    if (profile.batchEveryMs === 0 || profile.skewMs > SKEW_MS_MAX) return []
    return (healed ?? []).filter((node) => !this.#stage.isLiar(node))
  }

  /** Has its own generator, so that a seed without batches draws what it would without this class. */
  #every(ms: number, run: () => void): void {
    this.#stage.clock.schedule(ms * (0.2 + 1.6 * this.#random.fraction()), () => {
      run()
      this.#every(ms, run)
    })
  }

  #sign(signer: Signer, networkId: Hash, expiryMs: number, isIdempotent = false): BatchInput {
    const random = this.#random
    const nonce = Buffer.alloc(16)
    nonce.writeUInt32BE(random.between(0, 2 ** 30), 12)
    const { batchRequests = 3 } = this.#stage.profile
    const isRaw = random.chance(0.5)
    const messages = Array.from({ length: isRaw ? 1 : random.between(1, batchRequests) }, () =>
      Buffer.from(this.#stage.badRequests.spoil('add by batch'))
    )
    const content = encodeRequestBatch({ networkId, expiryMs, nonce, isRaw, isIdempotent, messages })
    const input = inputOf(signer.publicKey, content, signer.sign(content))
    if (networkId !== OTHER_NETWORK) this.#stage.checks.inputSent(input.id, input.user)
    return input
  }

  #signAt(to: WholeNode, lifeMs: number): BatchInput | null {
    const { node } = to
    if (!this.#isOpen(to) || node === null) return null
    const nowMs = to.run(() => node.engine.status.nextLedgerTimeMs)
    return this.#sign(this.#random.pick(this.#signers), node.networkId, nowMs + lifeMs)
  }

  #sendNew(): void {
    if (this.#stage.healed !== null) return
    const random = this.#random
    const { nodes, clock } = this.#stage
    const first = random.pick(nodes)
    const input = this.#signAt(first, random.pick(LIVES_MS))
    if (input === null) return
    if (this.#stage.profile.hasRivals) this.#sendRivals(input.batch)
    this.#sent.push(input)
    this.#offer(first, input)
    clock.schedule(random.pick([1, 100, 2000]) * random.fraction(), () => this.#offer(random.pick(nodes), input))
  }

  #sendRivals({ networkId, expiryMs }: BatchInput['batch']): void {
    const random = this.#random
    const { nodes, clock } = this.#stage
    const signer = random.pick(this.#signers)
    for (const delayMs of [0, random.pick([0, 100, 2000]) * random.fraction()]) {
      const rival = this.#sign(signer, networkId, expiryMs, true)
      this.#sent.push(rival)
      clock.schedule(delayMs, () => this.#offer(random.pick(nodes), rival))
    }
  }

  #sendAgain(): void {
    if (this.#sent.length > 0) this.#offer(this.#random.pick(this.#stage.nodes), this.#random.pick(this.#sent))
  }

  #probe(): void {
    if (wireOf(this.#stage.checks.config) < OLDER_WIRE) return
    for (const node of this.#mustTake) {
      if (this.#probes.get(node) === null) continue
      const input = this.#probes.get(node) ?? this.#signAt(node, REQUEST_BATCH.lifeMs - 4 * SKEW_MS_MAX)
      if (input === null) continue
      // Operators may have set `ledgerbytes` below the size of any batch.
      const fits = input.content.length <= this.#stage.checks.config.ledgerInputBytes
      this.#probes.set(node, fits ? input : null)
      if (!fits) continue
      const verdict = this.#offer(node, input)
      const isLacking = verdict?.status === 'refused' && verdict.code === 'catching_up'
      const refusals = (this.#refusals.get(node) ?? 0) + Number(isLacking)
      this.#refusals.set(node, refusals)
      if (refusals > LACKING_PROBES_MAX) this.#stage.checks.fail('batch', `${node.name} still lacks live records`)
    }
  }

  #isOpen(node: WholeNode): boolean {
    return node.isUp && !node.isStopping && !this.#stage.isLiar(node)
  }

  #offer(to: WholeNode, input: BatchInput): OfferResult | undefined {
    const { user, content, batch } = input
    if (!this.#isOpen(to)) return undefined
    const verdict = to.run(() =>
      to.node?.engine.submitBatch({ user, content, signature: batch.signature, origin: 'origin' })
    )
    if (verdict?.status === 'taken') this.#stage.marks.add('batch sent again after it ran')
    if (verdict?.status === 'taken' || verdict?.status === 'expired') this.#hear(to, verdict.id, verdict)
    if (verdict?.status !== 'refused') this.#outcomes.await(to, input)
    return verdict
  }

  #hear(node: WholeNode, id: Hash, fate: Extract<BatchStatus, { status: 'taken' | 'expired' }>): void {
    const { checks, marks } = this.#stage
    if (this.#stage.isLiar(node)) return
    marks.add(fate.status === 'taken' ? 'batch taken' : 'batch expired')
    checks.fateTold(node, id, fate.status === 'taken' ? fate.seq : null)
    if (this.#probes.get(node)?.id !== id) return
    if (fate.status === 'taken') this.#probes.set(node, null)
    else this.#probes.delete(node)
  }

  /** The first node's records of taken batches get lost while it is down, as if it had been restored without them. */
  #loseRecords(): void {
    const { nodes, profile, healed, checks } = this.#stage
    const node = nodes[0] as WholeNode
    const hasHonestPeer = checks.config.unl.length > 1 + profile.byzantine
    if (healed !== null || node.isRunning || !hasHonestPeer || !this.#random.chance(profile.takenLossRate)) return
    const level = node.machine.level(LEDGERS_PATH)
    level.syncAll()
    const isLost = (key: string): boolean => key.startsWith('/taken/') && this.#random.chance(0.5)
    level.replace(new Map([...level.copy()].filter(([key]) => !isLost(key))))
    this.#stage.note(`${node.name} loses records of taken batches`)
  }
}

function inputOf(user: string, content: Uint8Array, signature: Uint8Array): BatchInput {
  return openBatch(user, content, signature)
}
