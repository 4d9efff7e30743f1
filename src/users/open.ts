/** Assembles the services for users, and attaches them to the engine. */

import { spareBytes } from '../base/system/disk-reserve.ts'
import { measureSizedDisk } from '../base/system/disk-room.ts'
import { contractPaths } from '../config/index.ts'
import { type Engine, forPart, type NodeContext } from '../engine/api/engine.ts'
import type { Governance } from '../governance/open.ts'
import { hasGate } from '../governance/programs/gate-file.ts'
import { ConfirmCalls } from './confirm/service/confirm-calls.ts'
import { createSubscribeCalls } from './events/by-web-socket.ts'
import { Events } from './events/service/events.ts'
import { prepareHpPort } from './hotpocket/service/index.ts'
import { OutputProofs } from './hotpocket/service/output-proofs.ts'
import { createHttpService } from './http/service/index.ts'
import { RequestCalls, TimeCalls } from './index.ts'
import type { IntegrationStore } from './integrations/store.ts'
import { ContractReads, type ContractReadsOptions } from './reads/service/contract-reads.ts'
import type { CutOff } from './reads/types.ts'
import { Acceptance } from './requests/service/acceptance.ts'
import { Gate } from './requests/service/gate.ts'
import { createSignedRequests } from './requests/service/index.ts'
import { RefusalBudget } from './requests/service/refusal-budget.ts'
import type { Requests } from './requests/types.ts'
import { Gateway, type GatewayOptions } from './server/service/gateway.ts'
import { Webhooks } from './webhooks/service/webhooks.ts'
import { FormCalls } from './websocket/form-calls.ts'

/** Just after its start, a node may be far behind and not know it yet. Its last ledger is then older than a round and this. */
const STALE_MS = 3_600_000

export interface UsersOptions extends NodeContext, Governance, Pick<GatewayOptions, 'createUserServer'> {
  isAdapted(): boolean
  engine: Engine
  integrations: IntegrationStore
  findCutOff(): CutOff | null
  createRunner: ContractReadsOptions['createRunner']
}

export interface Users {
  readonly gateway: Gateway
  readonly requests: Requests
  readonly reads: ContractReads
  readonly webhooks: Webhooks
  /** Registers the handlers through which peers get this node's signatures for their users. */
  servePeers(): Promise<void>
  /** Opens the ports. A node that has just joined does so only once its ledgers are proven. */
  listen(): Promise<void>
}

export async function openUsers(options: UsersOptions): Promise<Users> {
  const { config, chain, clock, engine, lifecycle, findCutOff } = options
  const gateway = new Gateway(options)
  const proofs = new OutputProofs(forPart(options, 'proofs'))
  const events = await Events.open(forPart(options, 'events'))
  const reads = new ContractReads(forPart(options, 'reads'))
  const { bin, hist } = contractPaths(config.dir)
  const gate = new Gate({ isOn: () => hasGate(bin), reads })
  const budget = new RefusalBudget({
    bytesPerDay: config.users.refusedBytesPerDay,
    isIntegration: (user) => options.integrations.list().some(({ publicKey }) => publicKey === user),
    // The first write of an unmodified program's client may be a large file, and that client cannot send another first.
    refusesHuge: () => config.network.restrict && !options.isAdapted()
  })
  const acceptance = new Acceptance({ isAdapted: options.isAdapted, outputBytes: () => chain.agreed.ledgerOutputBytes })
  const signed = createSignedRequests({ ...forPart(options, 'requests'), gateway, acceptance, budget, gate })
  const { requests, results } = signed
  engine.attachUsers({
    settled(settlement, answers, outputs) {
      acceptance.noteOutputs(outputs.seq, outputs.outputs)
      proofs.settled(outputs)
      http.settled(settlement)
      results.settled(settlement, answers)
      events.settled(settlement)
      gateway.settledRequests.note(settlement)
    },
    connections: () => gateway.server,
    deliverWithProofs: (outputs) => proofs.deliver(outputs),
    inputsAnswered: signed.inputsAnswered,
    forgetPruned: () => events.forgetPruned(),
    readers: reads.readers
  })

  const hotPocket = await prepareHpPort({ ...forPart(options, 'users'), proofs, reads })
  const subscriptions = events.serve(reads)
  const confirmCalls = new ConfirmCalls({ ...forPart(options, 'reads'), reads, events })
  const spool = { folder: hist, spareBytes: () => spareBytes(hist, config.dir) }
  const http = createHttpService({ ...forPart(options, 'users'), requests, reads, subscriptions, spool })
  const webhooks = await Webhooks.open({
    ...forPart(options, 'webhooks'),
    dir: config.dir,
    events: subscriptions,
    requests,
    results,
    readsFrames: http.readsFrames,
    isCurrent: () =>
      findCutOff() === null && clock.now() - engine.status.tip.timeMs < chain.agreed.roundtimeMs + STALE_MS,
    freeBytes: () => measureSizedDisk(hist)?.freeBytes ?? Number.POSITIVE_INFINITY
  })
  lifecycle.onStop('webhooks', () => webhooks.stop())
  const calls = [
    new RequestCalls(requests, () => gateway.requestTerms),
    createSubscribeCalls(subscriptions),
    new TimeCalls(signed.proveTime),
    confirmCalls,
    new FormCalls(async () => ({
      frames: chain.agreed.interface !== 'hotpocket' && (await http.readsFrames()),
      lineEnds: await http.isCommand()
    }))
  ]

  chain.follow('dequeue', proofs)
  chain.follow('answer', signed, events, webhooks, http)
  if (hotPocket !== undefined) chain.follow('report', hotPocket.events)

  async function servePeers(): Promise<void> {
    await proofs.start()
    await signed.serve()
    await confirmCalls.channels.serve()
  }

  async function listen(): Promise<void> {
    await options.joinedId.whenProven(async () => {
      if (lifecycle.signal.aborted || lifecycle.isDraining || engine.status.isAbandoned) return
      webhooks.start()
      await gateway.listen({ submitInput: signed.submitInput, reads, hotPocket, http, calls })
    })
    lifecycle.onStop('user server', () => gateway.stop())
    lifecycle.onStop('subscriptions', () => events.hub.stop())
    lifecycle.onDrain(() => engine.drain({ proofs, webhooks }))
  }

  return { gateway, requests, reads, webhooks, servePeers, listen }
}
