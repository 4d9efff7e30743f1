/** Applies the rules of ../failover.ts to this node's senders: starts and halts them, and moves their cursors. */
import { hash } from 'node:crypto'
import type { Logger } from 'pino'
import type { PublicKey } from '../../../base/model/index.ts'
import type { SharingStatus } from '../../../base/model/webhook.ts'
import type { IntegrationStore } from '../../integrations/store.ts'
import type { Integration } from '../../integrations/types.ts'
import { type HookReport, nextRole, type Role, shouldAdopt } from '../failover.ts'
import type { Sender } from '../sender.ts'
import { Partners, type PartnersOptions, REPORT_BYTES, type Shared } from './partners.ts'

export interface SharingOptions extends PartnersOptions {
  integrations: Pick<IntegrationStore, 'list'>
  log: Logger
}

const hashOf = (value: unknown): string => hash('sha256', JSON.stringify(value)).slice(0, 32)
/** Each change of an integration gives it a later `changedMs`. */
const digestOf = ({ tokenHash, changedMs }: Integration): string => hashOf([tokenHash, changedMs])

export class Sharing {
  private readonly options: SharingOptions
  private readonly senders: ReadonlyMap<PublicKey, Sender>
  readonly partners: Partners
  readonly #roles = new WeakMap<Sender, { role: Role; sinceMs: number }>()
  /** These senders finish their attempt, and begin no other. Their role stays until then. */
  readonly #draining = new WeakSet<Sender>()
  #isRunning = false

  /** @param onNews must call `review` soon, in turn with other changes of the senders */
  constructor(options: SharingOptions, senders: ReadonlyMap<PublicKey, Sender>, onNews: () => void) {
    this.options = options
    this.senders = senders
    this.partners = new Partners(options, { report: (partner) => this.#report(partner), onNews })
  }

  /** Call this at the start, and after each change of the integrations. */
  refresh(): void {
    this.#isRunning = true
    this.partners.follow(new Set(this.options.integrations.list().flatMap((each) => this.partnerOf(each) ?? [])))
    this.partners.announce()
  }

  /** The senders must be halted. */
  async stop(): Promise<void> {
    this.#isRunning = false
    for (const sender of this.senders.values()) this.#roles.delete(sender)
    await this.partners.stop()
  }

  partnerOf({ nodes }: Integration): PublicKey | undefined {
    return nodes?.find((key) => key !== this.options.network.publicKey)
  }

  /** How far the partner has delivered this integration's events, if that is known. */
  progressAtPartner(integration: Integration): HookReport['progress'] | undefined {
    const news = this.partners.newsOf(this.partnerOf(integration) ?? '')
    const progress = typeof news === 'string' ? undefined : news.shared[integration.publicKey]?.hook?.progress
    return progress && { ...progress, stop: undefined }
  }

  isActive(sender: Sender): boolean {
    return sender.integration.nodes === undefined || this.#roles.get(sender)?.role === 'active'
  }

  /** False while the partner may be delivering, or may have delivered what this sender is about to send. */
  mayCall(sender: Sender): boolean {
    if (sender.integration.nodes === undefined) return true
    const plan = this.#plan(sender)
    return plan?.role === 'active' && !plan.adopts && !this.#draining.has(sender)
  }

  statusOf(integration: Integration): SharingStatus | undefined {
    const partner = this.partnerOf(integration)
    if (partner === undefined) return undefined
    const { name, publicKey } = integration
    const news = this.partners.newsOf(partner)
    if (typeof news === 'string') return { name, partner, state: news }
    const digest = news.shared[publicKey]?.digest
    return { name, partner, state: digest === digestOf(integration) ? 'ok' : digest ? 'differs' : 'absent' }
  }

  /** Returns true if a sender's progress has changed. */
  async review(): Promise<boolean> {
    let hasChanged = false
    for (const sender of this.#isRunning ? this.senders.values() : []) {
      const plan = this.#plan(sender)
      if (plan === null) continue
      const { role, theirs, adopts } = plan
      if (role !== 'active' || adopts) {
        this.#draining.add(sender)
        if (sender.isCalling) continue
        await sender.halt()
        sender.pending = null
      }
      this.#draining.delete(sender)
      if (theirs !== undefined && adopts) sender.moveTo(theirs.progress)
      if (!this.isActive(sender)) sender.owe(theirs?.progress.owed)
      // A standby keeps its ledgers for as long as the active node does.
      if (theirs?.role === 'active' && role !== 'active') sender.progress.lagsSinceMs = theirs.progress.lagsSinceMs
      hasChanged ||= adopts
      this.#setRole(sender, role)
      if (role === 'active') sender.start()
    }
    return hasChanged
  }

  /** Returns null if the webhook is not shared, or it is too early to say whether the partner is lost. */
  #plan(sender: Sender): { role: Role; theirs: HookReport | undefined; adopts: boolean } | null {
    const { integration } = sender
    const partner = this.partnerOf(integration)
    const news = partner === undefined ? 'unknown' : this.partners.newsOf(partner)
    if (news === 'unknown') return null
    const own = this.#reportOf(sender)
    const theirs = news === 'lost' ? undefined : news.shared[integration.publicKey]?.hook
    // A partner that has said that it cannot deliver may be shutting down, and would confirm nothing.
    const isConfirmed = news === 'lost' || !theirs?.isReady || news.askedMs > (this.#roles.get(sender)?.sinceMs ?? 0)
    const isFirst = this.options.network.publicKey < (partner as PublicKey)
    const role = nextRole(own, theirs, { isFirst, isConfirmed })
    return { role, theirs, adopts: theirs !== undefined && shouldAdopt(own, theirs) }
  }

  #setRole(sender: Sender, role: Role): void {
    const before = this.#roles.get(sender)?.role
    if (role === before) return
    this.#roles.set(sender, { role, sinceMs: performance.now() })
    this.partners.announce()
    if (role === 'active' || before === 'active')
      this.options.log.info(`the webhook of ${sender.integration.name} is now ${role} at this node`)
  }

  #reportOf(sender: Sender): HookReport {
    const { integration, progress, stop } = sender
    return {
      role: this.#roles.get(sender)?.role ?? 'standby',
      // The partner may have the ledgers of a gap, but a receiver that is gone is gone for both.
      isReady:
        this.#isRunning && !integration.isHeld && this.options.isCurrent() && (stop === undefined || stop === 'gone'),
      changedMs: integration.changedMs ?? 0,
      topics: hashOf(integration.webhook.topics),
      progress
    }
  }

  #report(partner: PublicKey): Shared {
    const shared = this.options.integrations.list().filter((each) => this.partnerOf(each) === partner)
    let room = REPORT_BYTES / 2
    return Object.fromEntries(
      shared.map((each) => {
        const sender = this.senders.get(each.publicKey)
        const hook = sender && this.#reportOf(sender)
        room -= hook?.progress.owed?.base64.length ?? 0
        // A report that is too large would count as silence, and then both nodes would call.
        if (hook && room < 0) hook.progress = { ...hook.progress, owed: undefined }
        return [each.publicKey, { digest: digestOf(each), hook }]
      })
    )
  }
}
