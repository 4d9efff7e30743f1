/** Assembles governance. Membership comes first, because the network asks it which peers to admit. */

import { adapterOf } from '../contract/run/agreed-world.ts'
import type { GovernanceLayer, NodeContext, Stores } from '../engine/api/engine.ts'
import { forPart } from '../engine/api/engine.ts'
import { Approvals } from './approvals.ts'
import { openPrograms } from './deploy/index.ts'
import type { Programs } from './deploy/programs.ts'
import { Trials } from './deploy/trials.ts'
import { Guests, type GuestsOptions } from './guests.ts'
import { Invitations } from './invitations.ts'
import { GuestLists } from './join/guest-lists.ts'
import { HeldGuests } from './join/held-guests.ts'
import { serveJoining } from './join/join-services.ts'
import { JoinedId } from './join/named-validators.ts'
import { RestoredOpen } from './join/restored-open.ts'
import { requestsPerLedger } from './programs/budget.ts'
import { WireUpgrade } from './wire-upgrade.ts'

export type Membership = Readonly<Awaited<ReturnType<typeof openMembership>>>

export interface Governance extends Membership {
  readonly programs: Programs
  readonly trials: Trials
  readonly invitations: Invitations
}

export async function openMembership({ config, publicKey, ledgers, chain, lifecycle, signal, log }: Stores) {
  const isClosed = config.network.restrict
  const restoredOpen = await RestoredOpen.open(config.dir, isClosed)
  const joinedId = await JoinedId.open(ledgers, log)
  const approvals = await Approvals.load(ledgers, chain.agreed, log)
  const wire = new WireUpgrade(chain, publicKey, log)
  const lists = await GuestLists.open({ self: publicKey, ledgers, chain }, approvals.additions)
  const heldGuests = await HeldGuests.open({ ledgers, chain, observers: isClosed ? config.network.observers : [] })
  const onAsked: GuestsOptions['onAsked'] = (peer, askBack) =>
    lifecycle.watch(restoredOpen.check(peer, chain.agreed.unl, askBack))
  const guests = new Guests({ lists, held: heldGuests, chain, isClosed, onAsked, signal, log })
  return { joinedId, approvals, wire, guests, heldGuests, restoredOpen }
}

export async function openGovernance(
  context: NodeContext,
  membership: Membership
): Promise<Governance & GovernanceLayer> {
  const { config, ledgers, chain, network, log } = context
  const { joinedId, approvals, wire, guests, heldGuests, restoredOpen } = membership
  wire.connect(network)
  const deploy = { ...forPart(context, 'deploy'), approvals }
  const programs = await openPrograms(deploy)
  const trials = await Trials.open(deploy)
  const invitations = await Invitations.open(context)
  await guests.connect(network, invitations)
  approvals.addSources(invitations, wire)
  await serveJoining(network, config, ledgers, log)

  chain.follow('verify', joinedId, restoredOpen)
  chain.follow('adopt', wire, trials)
  chain.follow('persist', approvals, invitations, guests)
  return {
    ...membership,
    programs,
    trials,
    invitations,
    isAdapted: () => adapterOf(programs.installedOr(config.contract)) !== null,
    requestsPerLedger: () => requestsPerLedger(programs.installedOr(config.contract)),
    invited: () => [...invitations.candidates(), ...approvals.additions],
    namedObservers: () => [...config.network.observers, ...guests.lists.permanent(), ...heldGuests.own],
    expelledObservers: () => guests.expelled
  }
}
