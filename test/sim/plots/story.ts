import { proposalHashOf } from '../../../src/base/codec/index.ts'
import type { Hash } from '../../../src/base/model/index.ts'
import type { Described, Member, VirtualNet } from '../scenes/virtual-net.ts'

/** Tells a game in words. Honest validators are H0, H1 ..., the liar is Z, ledgers are L1, L2 ..., and proposals P1, P2 ... */
export class Story {
  readonly #net: VirtualNet
  readonly #liar: Member
  readonly #names = { L: [] as Hash[], P: [] as Hash[] }

  constructor(net: VirtualNet, liar: Member) {
    this.#net = net
    this.#liar = liar
  }

  describe(from: Member, to: Member, message: Described): string {
    const way = from === this.#liar ? `  Z to ${this.#who(to)}` : this.#who(from)
    return `${performance.now().toFixed(0).padStart(8)} ms  ${way}: ${this.#what(message)}`
  }

  #what(message: Described): string {
    if (message.type === 'approvals' || message.type === 'evidence') return message.type
    if (message.type === 'attestation') return `attestation for ${message.seq}`
    if (message.type === 'proposal')
      return `proposal ${this.#name('P', proposalHashOf(message.signed))} for ${message.seq}`
    const { seq, round, hash, proposals } = message
    const kind = message.type === 'vote' ? message.kind : 'candidate'
    const hint = proposals.map((proposal) => ` ${this.#name('P', proposal)}`).join('')
    return `${kind} ${hash === null ? 'nil' : this.#name('L', hash)} in ${seq}/${round}${hint && `, naming${hint}`}`
  }

  #who(member: Member): string {
    return `H${this.#net.members.indexOf(member)}`
  }

  #name(kind: 'L' | 'P', hash: Hash): string {
    const known = this.#names[kind]
    return `${kind}${known.indexOf(hash) + 1 || known.push(hash)}`
  }
}
