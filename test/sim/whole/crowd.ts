import { WIRE } from '../../../src/base/model/wire.ts'
import type { UserNotice } from '../../../src/users/index.ts'
import { signInput } from '../../helpers/signed-input.ts'
import { COMMANDS, seqOfAnswer } from './contract.ts'
import type { SimUser } from './sim-users.ts'
import type { Stage } from './stage.ts'
import type { WholeNode } from './whole-node.ts'

/** Nodes remember a nonce for 64 ledgers, and an input here is valid for up to 20. */
const RECENT_LEDGERS = 44

/** The users, who connect, send inputs and wait for their answers. */
export class Crowd {
  readonly #stage: Stage
  readonly #nonces: { user: SimUser; nonce: number; seq: number }[] = []
  readonly #users: readonly SimUser[]
  /** What users have sent after the faults and want to see answered. */
  readonly #probes = new Map<SimUser, string>()
  isProbing = false

  constructor(stage: Stage, users: readonly SimUser[]) {
    this.#stage = stage
    this.#users = users
  }

  begin(): void {
    const { random, nodes } = this.#stage
    this.#stage.every(this.#stage.profile.inputEveryMs, () => this.#sendInput())
    this.#stage.every(1000, () => {
      const user = random.pick(this.#users)
      const server = (nodes[user.home] as WholeNode).users
      if (this.isProbing || server?.isConnected(user) !== true || !random.chance(0.3)) return
      server.disconnect(user)
      this.#connect(user)
    })
  }

  /** Users whose last input is not answered. */
  get unanswered(): number {
    return this.#probes.size
  }

  onOutput(node: WholeNode, key: string, content: Uint8Array): void {
    const text = Buffer.from(content).toString()
    this.#stage.note(`${node.name} answers: ${text}`)
    this.#stage.marks.add('output delivered')
    if (seqOfAnswer(content) >= this.#stage.checks.newest) this.#stage.marks.add('output before its ledger')
    this.#stage.checks.outputDelivered(node, key, content)
    for (const [user, probe] of this.#probes) if (text.includes(probe)) this.#probes.delete(user)
  }

  onNotice(node: WholeNode, key: string, notice: UserNotice): void {
    this.#stage.note(`${node.name} gives a notice: ${JSON.stringify(notice)}`)
    this.#stage.checks.noticeGiven(node, notice)
    if (notice.notice === 'inputs_settled') return
    // Another input in that ledger has made the execution fail.
    for (const user of this.#probes.keys()) if (user.signer.publicKey === key) this.#sendProbe(user)
  }

  connectAll(node: WholeNode): void {
    for (const user of this.#users) {
      if (user.home !== node.index) continue
      this.#connect(user)
      // An input that waited when the node ended is lost, and its user sends another one.
      if (this.#probes.has(user)) this.#sendProbe(user)
    }
  }

  #connect(user: SimUser): void {
    const node = this.#stage.nodes[user.home] as WholeNode
    const server = node.users
    this.#stage.clock.schedule(this.#stage.random.between(1, 200), () => {
      if (server === null || node.users !== server || server.isConnected(user)) return
      server.connect(user)
    })
  }

  /** Beside older releases some inputs are signed too, which must wait for the version that brought them. */
  get #signedShare(): number {
    const { isHotPocket, firstWire } = this.#stage.profile
    if (isHotPocket) return 0.8
    return firstWire < WIRE.signedInputs ? 0.3 : 0
  }

  #sendInput(): void {
    if (this.isProbing) return
    const random = this.#stage.random
    const user = random.pick(this.#users)
    const { failShare, bigShare, badShare } = this.#stage.profile
    // Crashes that go on after the faults would keep some group waiting for ever.
    const command = random.chance(badShare && this.#stage.healed ? 0 : failShare)
      ? 'fail'
      : random.chance(bigShare)
        ? 'big'
        : random.pick(COMMANDS.slice(0, 5))
    const content = Buffer.from(this.#stage.badRequests.spoil(`${command} ${user.name} ${user.sent++} `))
    if (random.chance(this.#signedShare)) this.#sendSigned(user, content.toString())
    else if ((this.#stage.nodes[user.home] as WholeNode).users?.send(user, content) !== true)
      this.#stage.marks.add('input refused or lost')
  }

  /** Nonces now and then fall or repeat, but never to one that nodes may rightly have forgotten by the input's expiry. */
  #drawNonce(user: SimUser): number {
    const { random, checks } = this.#stage
    const old = this.#nonces.filter((used) => used.user === user && used.seq < checks.newest - RECENT_LEDGERS)
    const nonce = Math.max(user.sent + random.between(0, 2), ...old.map((used) => used.nonce + 1))
    this.#nonces.push({ user, nonce, seq: checks.newest })
    return nonce
  }

  /** The user sends the same input again later, to any honest node. */
  #sendSigned(user: SimUser, text: string): void {
    const { random, checks, nodes, clock, marks } = this.#stage
    const input = signInput(user.signer, text, this.#drawNonce(user), checks.newest + random.between(1, 20))
    checks.inputSent(input.id, input.user)
    const submit = (to: WholeNode): void => {
      if (!to.isUp || to.isStopping || this.#stage.isLiar(to) || this.isProbing) return
      if (to.users?.isConnected(user) === false) to.users.connect(user)
      const source = to.users?.sourceOf(user)
      if (!source) return
      to.run(() =>
        to.node?.engine.submitHotPocketInput(
          {
            sender: source,
            container: input.content,
            signature: input.signed.signature,
            limits: { maxOffset: 0, userBytes: 0 }
          },
          (told) => {
            if (told.status !== 'accepted') return
            marks.add('signed input accepted')
            checks.inputAccepted(to, input.id, told)
          }
        )
      )
    }
    submit(nodes[user.home] as WholeNode)
    clock.schedule(random.pick([1, 100, 2000]) * random.fraction(), () => submit(random.pick(nodes)))
  }

  probe(): void {
    this.isProbing = true
    this.#stage.note('all nodes go on: each user sends one more input')
    for (const user of this.#users) {
      const node = this.#stage.nodes[user.home] as WholeNode
      if (this.#stage.healed?.includes(node) !== true) continue
      node.users?.connect(user)
      this.#sendProbe(user)
    }
  }

  #sendProbe(user: SimUser): void {
    const content = `add ${user.name} probe ${user.sent++};`
    this.#probes.set(user, content)
    if ((this.#stage.nodes[user.home] as WholeNode).users?.send(user, Buffer.from(content)) === true) return
    this.#stage.clock.schedule(1000, () => this.#sendProbe(user))
  }
}
