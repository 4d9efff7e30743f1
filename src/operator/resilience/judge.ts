/**
 * Judges from who reaches whom whether ledgers can close, and which node's loss or removal would end that. It is pure.
 *
 * Counting connections cannot tell that, because a link may run through a relay and end with it. The model is:
 * - Ledgers close if a quorum of voters is joined by a chain of validators, because validators forward each other's
 *   messages. Observers do not, but any node may be the relay of a link.
 * - A relayed link outlives its relay if both ends are connected to another one, which they then find by themselves.
 *
 * Part of the map is often unknown. So each question is asked twice: of what is sure, and of what is possible. An alarm
 * needs the second answer to be bad, and a promise needs the first to be good.
 */

import type { PublicKey } from '../../base/model/index.ts'
import { quorumOf } from '../../consensus/quorum.ts'
import type { RelayUse } from '../../network/index.ts'
import type { Resilience } from '../admin-api/index.ts'

/** What a node says about its links to the validators. Those that it does not mention are direct. */
export interface LinkReport {
  unreached: readonly PublicKey[]
  /** Null if it does not say which links are relayed. */
  relays: readonly RelayUse[] | null
}

export interface NetworkMap {
  /** The node that judges. Its own report outweighs what others say about the same link. */
  self: PublicKey
  /** The validators in force, which the reports are about. */
  validators: readonly PublicKey[]
  threshold: number
  reports: ReadonlyMap<PublicKey, LinkReport>
  /** The nodes that are known to be out of everybody's reach. */
  down: ReadonlySet<PublicKey>
  /** Whether the node would vote among so many validators, with such a quorum; null if that is not known. */
  votes(key: PublicKey, validators: number, quorum: number): boolean | null
  /** The nodes that lose their access when these are the validators, as they do in a closed network. */
  shutOut(validators: readonly PublicKey[]): PublicKey[]
}

/** The validators and the threshold that a change would put in force. */
export interface Rules {
  unl: readonly PublicKey[]
  threshold: number
}

/** What this node has seen the ledgers do: one has just closed, one is long overdue, or neither. */
export type Evidence = 'closed' | 'overdue' | null

/** The search for the smallest set of failures that halts the network gives up after this many sets. */
const MAX_SETS = 500

/** `some`: the link exists, but may be relayed. */
type Link = 'direct' | 'some' | 'none' | 'unknown' | { relay: PublicKey }
type Outlook = 'sure' | 'possible'

/** A map under one set of rules, with everything unknown settled in one direction. */
class Scene {
  readonly quorum: number
  /** The validators that may be up. */
  readonly members: PublicKey[]
  readonly voters: Set<PublicKey>
  readonly #links: Links
  readonly #isHopeful: boolean
  readonly #shutOut: PublicKey[]

  constructor(links: Links, { unl, threshold }: Rules, outlook: Outlook) {
    const { map } = links
    this.#links = links
    this.#isHopeful = outlook === 'possible'
    this.#shutOut = map.shutOut(unl)
    this.quorum = quorumOf(unl.length, threshold)
    this.members = unl.filter((key) => !map.down.has(key))
    this.voters = new Set(this.members.filter((key) => map.votes(key, unl.length, this.quorum) ?? this.#isHopeful))
  }

  closesWithout(...lost: PublicKey[]): boolean {
    return this.countTogether(lost) >= this.quorum
  }

  /** The most voters that hear each other. */
  countTogether(lost: readonly PublicKey[] = []): number {
    const counts = this.groups(lost).map((group) => group.filter((key) => this.voters.has(key)).length)
    return Math.max(0, ...counts)
  }

  /** Splits the validators into groups that hear each other. It takes linear time where most reach most. */
  groups(lost: readonly PublicKey[] = []): PublicKey[][] {
    const gone = new Set([...lost, ...this.#shutOut])
    const groups: PublicKey[][] = []
    let rest = this.members.filter((key) => !gone.has(key))
    while (rest.length > 0) {
      const group = rest.splice(0, 1)
      for (const member of group) {
        const apart: PublicKey[] = []
        for (const key of rest) (this.holds(member, key, gone) ? group : apart).push(key)
        rest = apart
      }
      groups.push(group)
    }
    return groups
  }

  holds(one: PublicKey, other: PublicKey, gone: ReadonlySet<PublicKey>): boolean {
    const link = this.#links.between(one, other)
    if (link === 'direct' || link === 'none') return link === 'direct'
    if (link === 'some' || link === 'unknown') return this.#isHopeful || (link === 'some' && gone.size === 0)
    return !gone.has(link.relay) || this.#hasSpareRelay(one, other, gone)
  }

  /** Both ends must be connected to the relay, and one must be allowed to take calls through it. */
  #hasSpareRelay(one: PublicKey, other: PublicKey, gone: ReadonlySet<PublicKey>): boolean {
    const [ours, theirs] = [one, other].map((key) =>
      this.#links.map.reports.get(key)?.relays?.filter(({ relay }) => !gone.has(relay))
    )
    if (ours === undefined || theirs === undefined) return this.#isHopeful && (ours ?? theirs)?.length !== 0
    return ours.some((use) => theirs.some(({ relay, isUsable }) => relay === use.relay && (isUsable || use.isUsable)))
  }

  /**
   * Returns bounds on how many nodes may fail, whichever they are. They differ only if the search gives up. While a
   * validator with direct links to all others runs, only votes count. So every set worth trying includes those hubs.
   */
  countSurvivable(nodes: readonly PublicKey[]): { least: number; most: number } {
    const spare = this.countTogether() - this.quorum
    const isDirect = (one: PublicKey, other: PublicKey): boolean => {
      const link = this.#links.between(one, other)
      return link === 'direct' || (this.#isHopeful && (link === 'some' || link === 'unknown'))
    }
    const hubs = this.members.filter((hub) => this.members.every((key) => key === hub || isDirect(hub, key)))
    const others = nodes.filter((key) => !hubs.includes(key))
    let tried = 0
    for (let size = Math.max(1, hubs.length); size <= spare; size++) {
      for (const set of subsets(others, size - hubs.length)) {
        if (!this.closesWithout(...hubs, ...set)) return { least: size - 1, most: size - 1 }
        if (++tried > MAX_SETS) return { least: size - 1, most: spare }
      }
    }
    return { least: Math.max(0, spare), most: Math.max(0, spare) }
  }
}

function* subsets<T>(items: readonly T[], size: number, from = 0): Generator<T[]> {
  if (size === 0) return yield []
  for (let index = from; index + size <= items.length; index++)
    for (const rest of subsets(items, size - 1, index + 1)) yield [items[index] as T, ...rest]
}

/** Merges what the two ends say about each link. */
class Links {
  readonly map: NetworkMap
  readonly #validators: Set<PublicKey>
  readonly #deviations = new Map<PublicKey, Map<PublicKey, Link>>()

  constructor(map: NetworkMap) {
    this.map = map
    this.#validators = new Set(map.validators)
    for (const [key, { unreached, relays }] of map.reports) {
      const links = new Map<PublicKey, Link>()
      for (const { relay, carries } of relays ?? []) for (const other of carries) links.set(other, { relay })
      for (const other of unreached) links.set(other, 'none')
      this.#deviations.set(key, links)
    }
  }

  /** The worse of the two reports counts. So a liar can spoil only its own links, as it could by closing them. */
  between(one: PublicKey, other: PublicKey): Link {
    const [ours, theirs] = [this.#told(one, other), this.#told(other, one)]
    if (ours === 'unknown' || (other === this.map.self && theirs !== 'unknown')) return theirs
    if (theirs === 'unknown' || one === this.map.self) return ours
    if (ours === 'none' || theirs === 'none') return 'none'
    if (typeof ours === 'object' && typeof theirs === 'object') return one < other ? ours : theirs
    return typeof ours === 'object' || theirs === 'some' ? ours : theirs
  }

  #told(by: PublicKey, about: PublicKey): Link {
    const deviations = this.#deviations.get(by)
    if (deviations === undefined || (by !== this.map.self && !this.#validators.has(about))) return 'unknown'
    return deviations.get(about) ?? (this.map.reports.get(by)?.relays === null ? 'some' : 'direct')
  }
}

const rulesOf = ({ validators, threshold }: NetworkMap): Rules => ({ unl: validators, threshold })

/** The relays that carry a link of a validator. */
export function listRelays({ validators, reports }: NetworkMap): PublicKey[] {
  const uses = validators.flatMap((key) => reports.get(key)?.relays ?? [])
  return [...new Set(uses.flatMap(({ relay, carries }) => (carries.length > 0 ? [relay] : [])))].sort()
}

/** Says whether ledgers can close, how many failures that survives, and which single node it needs. */
export function judgeNetwork(map: NetworkMap, evidence: Evidence): Resilience {
  const links = new Links(map)
  const sure = new Scene(links, rulesOf(map), 'sure')
  const possible = new Scene(links, rulesOf(map), 'possible')
  const unreported = possible.members.filter((key) => (map.reports.get(key)?.relays ?? null) === null)
  const nothing = { survives: { least: 0, most: 0 }, needs: [], mayNeed: [], unremovable: [], unreported }
  if (evidence === 'overdue' || (evidence === null && !possible.closesWithout())) return { closes: false, ...nothing }
  if (!possible.closesWithout()) {
    // The ledger proves the map wrong, so nothing follows from the map.
    const survives = { least: 0, most: map.validators.length - sure.quorum }
    return { ...nothing, closes: true, survives, mayNeed: [...map.validators] }
  }
  const spares = map.validators.flatMap((key) => map.reports.get(key)?.relays ?? []).map(({ relay }) => relay)
  const single = [...new Set([...possible.members, ...listRelays(map)])]
  const nodes = [...new Set([...single, ...spares])]
  const needed = single.filter((key) => !possible.closesWithout(key))
  const mayNeed = single.filter((key) => !needed.includes(key) && !sure.closesWithout(key))
  const lacksVotes = (key: PublicKey) => possible.voters.size - Number(possible.voters.has(key)) < possible.quorum
  const without = (key: PublicKey): Rules => ({ ...rulesOf(map), unl: map.validators.filter((each) => each !== key) })
  return {
    closes: evidence === 'closed' || sure.closesWithout() ? true : null,
    survives: {
      least: needed.length + mayNeed.length > 0 ? 0 : sure.countSurvivable(nodes).least,
      most: needed.length > 0 ? 0 : possible.countSurvivable(nodes).most
    },
    needs: needed.map((publicKey) => ({ publicKey, as: lacksVotes(publicKey) ? 'voter' : 'relay' })),
    mayNeed,
    unremovable: map.validators.filter((key) => !new Scene(links, without(key), 'possible').closesWithout()),
    unreported
  }
}

/** Says whether ledgers would close after a change, or null if that is not known, and how many voters hear each other. */
export function judgeChange(map: NetworkMap, next: Rules): { closes: boolean | null; together: number } {
  const links = new Links(map)
  const possible = new Scene(links, next, 'possible')
  const together = possible.countTogether()
  if (together < possible.quorum) return { closes: false, together }
  return { closes: new Scene(links, next, 'sure').closesWithout() || null, together }
}

/** Lists the validators whose messages can reach the judging node, directly or through other validators. */
export function listInTouch(map: NetworkMap): PublicKey[] {
  const links = new Links(map)
  const isNeighbour = (key: PublicKey): boolean => key === map.self || links.between(map.self, key) !== 'none'
  return new Scene(links, rulesOf(map), 'sure')
    .groups()
    .filter((group) => group.some(isNeighbour))
    .flat()
}
