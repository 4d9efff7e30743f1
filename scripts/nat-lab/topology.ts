/**
 * Draws a small internet and its story from a seed, and says who can reach whom in it. The oracle knows only the
 * topology, and nothing of how nodes find their paths.
 */
import { Random } from '../../test/sim/random.ts'
import type { Firewall, LinkQuality } from './internet.ts'
import type { NatKind } from './nat.ts'

export interface Machine {
  name: string
  ip4: 'public' | NatKind | null
  ip6: boolean
  firewall?: Firewall
  /** The machine with which it shares a private network. It has no other link then. */
  sentry?: string
  /** Its invitations give its DNS name. */
  isNamed?: boolean
  link?: LinkQuality
  /** The node through which it joins. The founder has none. */
  inviter?: string
  /** In an open network, an observer joins by an address that `id` prints. */
  isObserver?: boolean
}

export interface Topology {
  /** In the order in which they join. */
  machines: Machine[]
  isClosed: boolean
  /** Each way. */
  delayMs: number
  /** Picks the packets that lossy links drop. */
  seed?: number
  /** What happens once the network has formed. */
  event?: { kind: 'restart' | 'move'; name: string }
}

export type Way = 'ip4' | 'ip6' | 'lan'

/** The ways on which `from` can open a connection to `to`. */
export function waysTo(from: Machine, to: Machine): Way[] {
  if (from.sentry === to.name || to.sentry === from.name) return ['lan']
  if (to.firewall !== undefined) return []
  const has = { ip4: from.ip4 !== null && to.ip4 === 'public', ip6: from.ip6 && to.ip6 }
  return (['ip4', 'ip6'] as const).filter((way) => has[way])
}

export const canDial = (from: Machine, to: Machine): boolean => from !== to && waysTo(from, to).length > 0
const areNeighbours = (one: Machine, other: Machine): boolean => canDial(one, other) || canDial(other, one)

/** A node relays by default if it can be dialled at all its addresses. */
function isRelay({ ip4, firewall, sentry }: Machine): boolean {
  return (ip4 === 'public' || ip4 === null) && firewall === undefined && sentry === undefined
}

export function commonRelays(one: Machine, other: Machine, running: Machine[]): Machine[] {
  return running.filter((each) => isRelay(each) && canDial(one, each) && canDial(other, each))
}

/** `maybe`: their only common neighbours can be dialled by some and not by others, and so need not relay. */
export function pathBetween(one: Machine, other: Machine, running: Machine[]): 'direct' | 'relayed' | 'maybe' | 'none' {
  if (areNeighbours(one, other)) return 'direct'
  if (commonRelays(one, other, running).length > 0) return 'relayed'
  const isBetween = (each: Machine): boolean => areNeighbours(each, one) && areNeighbours(each, other)
  return running.some((each) => isBetween(each) && running.some((any) => canDial(any, each))) ? 'maybe' : 'none'
}

/** A machine that can dial nobody cannot join. */
export function isStranded(machine: Machine, present: Machine[]): boolean {
  return !present.some((each) => canDial(machine, each))
}

/** A node that has moved is found again only if it can call each other node, or a relay of that node. */
function canCall(from: Machine, to: Machine, running: Machine[]): boolean {
  return canDial(from, to) || commonRelays(from, to, running).length > 0
}

function drawMachine(random: Random, name: string, present: Machine[]): Machine {
  const sentries = present.some(({ sentry }) => sentry !== undefined) ? [] : present.filter(isRelay)
  if (sentries.length > 0 && random.chance(0.15))
    return { name, ip4: null, ip6: false, sentry: random.pick(sentries).name }
  const ip4 = random.pick(['public', 'public', 'public', 'cone', 'symmetric', null] as const)
  const machine: Machine = { name, ip4, ip6: ip4 === null || random.chance(0.5) }
  if (random.chance(0.25)) machine.firewall = random.pick(['drop', 'reject'] as const)
  if (isRelay(machine) && random.chance(0.3)) machine.isNamed = true
  if (random.chance(0.3)) machine.link = { kbits: random.pick([256, 1000, 10_000]), lossPercent: random.between(0, 2) }
  return machine
}

/** Draws until the machine has a path to every node, and can call its inviter. */
function drawNewcomer(random: Random, name: string, present: Machine[]): Machine {
  for (;;) {
    const machine = drawMachine(random, name, present)
    const inviter = random.pick(present)
    const hasPaths = present.every((each) => ['direct', 'relayed'].includes(pathBetween(machine, each, present)))
    if (hasPaths && canCall(machine, inviter, present)) return { ...machine, inviter: inviter.name }
  }
}

function drawMachines(random: Random): Machine[] {
  const names = random.chance(0.2) ? ['b', 'c', 'd'] : ['b', 'c']
  for (;;) {
    const founder = drawMachine(random, 'a', [])
    if (!canDial({ name: 'anybody', ip4: 'public', ip6: true }, founder)) continue
    const machines = [founder]
    for (const name of names) machines.push(drawNewcomer(random, name, machines))
    // A network in which all reach all directly shows little.
    const needsRelay = machines.some((one) => machines.some((other) => one !== other && !areNeighbours(one, other)))
    if (needsRelay || random.chance(0.05)) return machines
  }
}

export function drawTopology(seed: number): Topology {
  const random = new Random(seed)
  const machines = drawMachines(random)
  const last = machines.at(-1) as Machine
  // No node prints the private address of its relay.
  if (random.chance(0.25) && last.sentry === undefined) last.isObserver = true
  const hit = random.pick(machines)
  const canMove = hit.sentry === undefined && machines.every((each) => each === hit || canCall(hit, each, machines))
  const event = { kind: canMove && random.chance(0.5) ? 'move' : 'restart', name: hit.name } as const
  const late = drawMachine(random, 'z', [])
  if (isStranded(late, machines)) machines.push({ ...late, inviter: 'a' })
  return { machines, isClosed: random.chance(0.5), delayMs: random.pick([0, 0, 20, 150]), seed, event }
}

export function describeTopology({ machines, isClosed, delayMs, event }: Topology): string {
  const lines = machines.map(({ name, ip4, ip6, firewall, sentry, isNamed, link, inviter, isObserver }) => {
    const traits = [
      ip4 && (ip4 === 'public' ? 'IPv4' : `${ip4} NAT`),
      ip6 && 'IPv6',
      firewall && `firewall (${firewall})`,
      sentry && `behind the sentry ${sentry}`,
      isNamed && 'named',
      link && `${link.kbits} kbit/s with ${link.lossPercent} % loss`,
      inviter ? `joins through ${inviter}` : 'founds',
      isObserver && 'observes'
    ]
    return `  ${name}: ${traits.filter(Boolean).join(', ')}`
  })
  const then = event === undefined ? '' : `, then ${event.name} ${event.kind}s`
  return [`${isClosed ? 'closed' : 'open'}, ${delayMs} ms each way${then}`, ...lines].join('\n')
}
