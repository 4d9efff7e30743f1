/**
 * Runs a sender for each integration that has a webhook, stores their progress, and keeps the ledgers that they need.
 *
 * The progress is a value of the ledger store. It is written without a sync, and so costs the ledgers next to nothing.
 * Pruning is held back at the *stored* cursors, and writes to the same log after them. So whatever a power cut takes
 * back, the ledgers after the surviving cursors survive too.
 *
 * The hold is bounded, since `history` promises to erase data and to save the disk. It ends when a webhook has lagged
 * for a week, and while the disk is almost full. A sender whose events are then pruned stops at the gap.
 */

import type { Logger } from 'pino'
import type { Ledger, PublicKey } from '../../../base/model/index.ts'
import {
  type SharingStatus,
  type SkippedEvent,
  WEBHOOK_LAG_MS,
  WEBHOOKS_META,
  type WebhookAttempt,
  type WebhookStatus
} from '../../../base/model/webhook.ts'
import { BoundedMap } from '../../../base/util/collections/bounded-map.ts'
import { DAY_MS } from '../../../base/util/duration.ts'
import { Mutex } from '../../../base/util/mutex.ts'
import { shellWord } from '../../../base/util/shell-word.ts'
import { messageOf } from '../../../base/util/thrown.ts'
import type { EngineStatus } from '../../../engine/api/status.ts'
import type { MetaStore, SharedLedgers } from '../../../storage/ledger/index.ts'
import { IntegrationError } from '../../integrations/records.ts'
import type { IntegrationStore } from '../../integrations/store.ts'
import type { Integration, WebhookSettings } from '../../integrations/types.ts'
import { SKIPPED } from '../delivery.ts'
import { Sender, type SenderOptions, type WebhookIntegration } from '../sender.ts'
import type { Progress } from '../types.ts'
import { countDropped } from '../waiting.ts'
import {
  type FirstLedgerOptions,
  findFirstLedger,
  firstProgress,
  followsIndirectly,
  isLeftOver
} from './first-ledger.ts'
import { Replies, type RepliesOptions } from './replies.ts'
import { Sharing, type SharingOptions } from './sharing.ts'
import { readProgress, settleRestoredMs } from './stored-progress.ts'

export const HOLD = { mostMs: 7 * DAY_MS, freeBytes: 2 ** 30 }
const SAVE_MS = 100
const REVIEW_MS = 5000
const LEDGER_TIMES_KEPT = 256

export interface WebhooksOptions extends RepliesOptions, SharingOptions, Pick<SenderOptions, 'events' | 'backOff'> {
  ledgers: RepliesOptions['ledgers'] &
    FirstLedgerOptions['ledgers'] &
    MetaStore &
    Pick<SharedLedgers, 'holdFrom' | 'history'>
  network: SharingOptions['network'] & FirstLedgerOptions['network']
  clock?: NonNullable<FirstLedgerOptions['clock']>
  engine: { status: Pick<EngineStatus, 'proposerOf'> }
  integrations: Pick<IntegrationStore, 'list' | 'get' | 'onChange'>
  /** The node's directory, which advice names. */
  dir: string
  /** The free space on the disk of the ledgers. */
  freeBytes(): number
  log: Logger
}

const hasWebhook = (integration: Integration): integration is WebhookIntegration => integration.webhook !== undefined

export class Webhooks {
  private readonly options: WebhooksOptions & Pick<SenderOptions, 'restoredMs'>
  readonly #senders = new Map<PublicKey, Sender>()
  readonly #sharing: Sharing
  /** The ledger of each stored cursor. */
  #storedSeqs = new Map<Sender, number>()
  /** For each forked sender, the first ledger that is newer than all that it has seen. */
  readonly #afterFork = new WeakMap<Sender, number>()
  /** For each new sender, the first ledger that this node has seen being decided. */
  readonly #firstSeen = new WeakMap<Sender, number>()
  readonly #ledgerTimes = new BoundedMap<number, number>(LEDGER_TIMES_KEPT)
  readonly #mutex = new Mutex()
  #saveTimer: NodeJS.Timeout | undefined
  #reviewTimer: NodeJS.Timeout | undefined
  #isPlacingDue = false
  #isDiskLow = false
  #isRunning = false
  #unsubscribe = (): void => {}

  private constructor(options: WebhooksOptions & Pick<SenderOptions, 'restoredMs'>) {
    this.options = options
    this.#sharing = new Sharing(options, this.#senders, () =>
      this.#later(async () => {
        if (await this.#sharing.review()) this.#saveSoon()
        await this.#placeNew()
      })
    )
  }

  /** Must be called before the first ledger is pruned. */
  static async open(options: WebhooksOptions): Promise<Webhooks> {
    const restoredMs = await settleRestoredMs(options.ledgers, (options.clock ?? Date).now())
    const webhooks = new Webhooks({ ...options, restoredMs })
    const stored = await readProgress(options.ledgers)
    for (const each of options.integrations.list().filter(hasWebhook)) {
      const progress = stored?.[each.publicKey]
      webhooks.#add(each, progress && isLeftOver(progress, each.webhook) ? undefined : progress)
    }
    await webhooks.#review()
    await webhooks.#sharing.partners.serve()
    webhooks.#reviewTimer = setInterval(() => webhooks.#later(() => webhooks.#review()), REVIEW_MS).unref()
    webhooks.#unsubscribe = options.integrations.onChange(({ before, after }) =>
      webhooks.#later(() => webhooks.#replace(before, after).finally(() => webhooks.#startSenders()))
    )
    return webhooks
  }

  start(): void {
    this.#later(async () => {
      this.#isRunning = true
      this.#startSenders()
    })
  }

  ledgerClosed({ header }: Ledger): void {
    if (this.#senders.size > 0) this.#ledgerTimes.set(header.seq, header.timeMs)
    for (const sender of this.#senders.values()) {
      if (sender.progress.sinceMs === undefined) continue
      // A ledger that is fetched comes without its proposals.
      const isSeen =
        header.proposals.length > 0 && header.proposals.every((hash) => this.options.engine.status.proposerOf(hash))
      if (isSeen && !this.#firstSeen.has(sender)) this.#firstSeen.set(sender, header.seq)
      this.#noteCaughtUp(sender, header.seq)
      if (!this.#isPlacingDue) this.#later(() => this.#placeNew())
      this.#isPlacingDue = true
    }
  }

  /** True while a new webhook's first ledger is unknown. */
  isNew({ publicKey }: Integration): boolean {
    return this.#senders.get(publicKey)?.progress.sinceMs !== undefined
  }

  /** True during an attempt that will submit a reply. */
  get needsIntake(): boolean {
    return this.#senders.values().some(({ isCalling, integration }) => isCalling && integration.webhook.reply)
  }

  /** @param untilMs the attempts that are under way may finish until then, by `performance.now()` */
  async stop(untilMs?: number): Promise<void> {
    this.#unsubscribe()
    clearInterval(this.#reviewTimer)
    await this.#mutex.run(async () => {
      this.#isRunning = false
      await Promise.all(
        [...this.#senders.values()].map((sender) => sender.halt(untilMs && untilMs - performance.now()))
      )
      await this.#sharing.stop()
      if (this.#saveTimer !== undefined) await this.#save(false).catch((error: unknown) => this.#report(error))
    })
  }

  status(): WebhookStatus[] {
    return [...this.#senders.values()].map((sender) => this.#statusOf(sender))
  }

  sharing(): SharingStatus[] {
    return this.options.integrations.list().flatMap((each) => this.#sharing.statusOf(each) ?? [])
  }

  attemptsOf({ publicKey }: Integration): WebhookAttempt[] {
    return [...(this.#senders.get(publicKey)?.attempts ?? [])]
  }

  /** Counts the waiting events that these settings would not deliver. Returns null if that cannot be told. */
  async countDropped({ publicKey }: Integration, after: WebhookSettings | undefined): Promise<number | null> {
    const sender = await this.#mutex.run(async () => this.#senders.get(publicKey))
    return sender === undefined ? null : await countDropped(this.options.events, sender, after)
  }

  /**
   * Gives up the event that is failing.
   *
   * @param id the event that the operator has seen fail. It may have been delivered since.
   * @param reply tells the contract that the call's effect is unknown. That is the default with `maxAttempts`.
   * @throws IntegrationError
   */
  skip(name: string, id?: string, reply?: boolean): Promise<SkippedEvent> {
    return this.#mutex.run(async () => {
      const sender = this.#find(name)
      const { pending, stop } = sender
      this.#requireActive(sender)
      if (stop !== undefined && stop !== 'gone') throw this.#cannotPass(sender)
      if (pending === null || pending.failures === 0)
        throw new IntegrationError(`No event of ${name} is failing now, so none was skipped.`)
      if (id !== undefined && id !== pending.event.id)
        throw new IntegrationError(`The event of ${name} that fails now is ${pending.event.id}, so none was skipped.`)
      const { webhook } = sender.integration
      if (reply && !webhook.reply)
        throw new IntegrationError(`The webhook of ${name} sends no replies: leave out --reply.`)
      await sender.halt()
      const isAnswered = sender.progress.owed?.cursor === pending.cursor
      if (sender.pending !== pending || (reply && isAnswered)) {
        const rest = isAnswered ? ' Only its reply fails, which `skip` without --reply discards.' : ''
        this.#startSenders()
        throw new IntegrationError(`The call for ${pending.event.id} has ended, so it was not skipped.${rest}`)
      }
      const sendsReply = webhook.reply && !isAnswered && (reply ?? webhook.maxAttempts !== undefined)
      if (sendsReply) sender.progress.owed = { ...SKIPPED, cursor: pending.cursor }
      await this.#restart(sender, sendsReply ? {} : { cursor: pending.cursor })
      this.options.log.info(`the operator has skipped the event ${pending.event.id} of the webhook of ${name}`)
      return { skipped: pending.event.id, ...(sendsReply ? { sendsReply } : webhook.reply && { expectsReply: true }) }
    })
  }

  /**
   * Tries again at once, or begins again with the ledger `from`.
   *
   * @throws IntegrationError
   */
  resume(name: string, from?: number): Promise<{ from: number }> {
    return this.#mutex.run(async () => {
      const { ledgers, log, restoredMs } = this.options
      const sender = this.#find(name)
      const [first, next] = [Math.max(1, ledgers.older.awaited?.first ?? ledgers.first()), ledgers.tip().seq + 1]
      if (from === undefined && (sender.stop === 'pruned' || sender.stop === 'forked')) throw this.#cannotPass(sender)
      if (from !== undefined && (from < first || from > next))
        throw new IntegrationError(`--from must be a ledger from ${first}, the oldest here, to ${next}, the next one.`)
      if (from === undefined) this.#requireActive(sender)
      const movedMs = Math.max(Date.now(), restoredMs, (sender.progress.movedMs ?? 0) + 1)
      const place = from ?? sender.status().seq + 1
      const move = from === undefined ? {} : { cursor: String(from - 1), movedMs, sinceMs: undefined }
      await this.#restart(sender, sender.isInDoubt ? { ...move, movedMs } : move)
      log.info(`the operator has resumed the webhook of ${name} at ledger ${place}`)
      return { from: place }
    })
  }

  #find(name: string): Sender {
    const sender = this.#senders.get(this.options.integrations.get(name).publicKey)
    if (sender === undefined) throw new IntegrationError(`The integration ${name} has no webhook.`)
    return sender
  }

  #requireActive(sender: Sender): void {
    if (this.#sharing.isActive(sender)) return
    const { integration } = sender
    throw new IntegrationError(
      `The webhook of ${integration.name} is on standby here: run this at the node ${this.#sharing.partnerOf(integration)}.`
    )
  }

  #startSenders(): void {
    if (!this.#isRunning) return
    this.#sharing.refresh()
    for (const sender of this.#senders.values()) if (this.#sharing.isActive(sender)) sender.start()
  }

  #cannotPass(sender: Sender): IntegrationError {
    const { name, lastError, resumeFrom } = this.#statusOf(sender)
    const command = `hp-p2p integration resume ${shellWord(this.options.dir)} ${name} --from ${resumeFrom ?? 'LEDGER'}`
    return new IntegrationError(
      `The webhook of ${name} has stopped, because ${lastError?.reason}. Bring the receiver up to date by other means, and run \`${command}\`.`
    )
  }

  #statusOf(sender: Sender): WebhookStatus {
    const { ledgers } = this.options
    const { stop, progress } = sender
    const starts = { pruned: 0, missing: sender.afterMissing, gone: null, forked: this.#afterFork.get(sender) ?? null }
    const start = stop === undefined ? null : starts[stop]
    const isHolding = progress.lagsSinceMs !== undefined && ledgers.history !== 'full'
    return {
      ...sender.status(),
      ...(this.#sharing.isActive(sender) ? this.#findUnsearched(sender) : { isStandby: true }),
      resumeFrom: start === null ? null : Math.max(start, ledgers.first()),
      keptUntilMs: isHolding ? this.#holdsUntilMs(sender) : null
    }
  }

  #findUnsearched(sender: Sender): Partial<Pick<WebhookStatus, 'incomplete' | 'lagMs'>> {
    const { ledgers, isCurrent, clock = Date } = this.options
    const { searched, pending, stop, progress, integration } = sender
    const cutOff = !isCurrent() && { incomplete: 'cut_off' as const }
    const next = searched.count === null ? searched.seq + 1 : searched.seq
    // The tip's events count only once the next ledger has agreed on them.
    if (stop !== undefined || next >= ledgers.tip().seq) return { ...cutOff }
    // On an idle network, the last searched ledger is much older than the next. A chosen cursor has no time at all.
    const chosenMs = progress.movedMs ?? integration.changedMs ?? integration.addedMs
    const sinceMs = pending?.event.timeMs ?? this.#ledgerTimes.get(next) ?? (searched.timeMs || chosenMs)
    return { incomplete: 'searching', ...cutOff, lagMs: Math.max(0, clock.now() - sinceMs) }
  }

  #add(integration: WebhookIntegration, stored?: Progress): Sender {
    const progress = stored ?? firstProgress(this.options, integration)
    const sender: Sender = new Sender(integration, progress, {
      ...this.options,
      createReplier: ({ seed }) => new Replies(seed, this.options),
      mayCall: (each) => {
        if (each.integration.isHeld) return false
        const { api, reply } = each.integration.webhook
        // A node that is behind may have yet to fetch the reply, which shows that the call has been made.
        return this.#sharing.mayCall(each) && (!(api && reply) || this.options.isCurrent())
      },
      onProgress: () => {
        if (sender.integration.nodes !== undefined) this.#sharing.partners.announce()
        this.#saveSoon()
      }
    })
    this.#senders.set(integration.publicKey, sender)
    this.#storedSeqs.set(sender, sender.cursor.seq)
    if (stored === undefined) this.#saveSoon()
    return sender
  }

  #noteCaughtUp(sender: Sender, seq = this.options.ledgers.tip().seq): void {
    if (!this.#firstSeen.has(sender) && followsIndirectly(this.options, seq)) this.#firstSeen.set(sender, seq + 1)
  }

  /** Starts the new webhooks whose first ledger can be found by now. A standby learns it from its partner. */
  async #placeNew(): Promise<void> {
    this.#isPlacingDue = false
    for (const sender of this.#senders.values()) {
      const { progress, integration } = sender
      if (progress.sinceMs === undefined || progress.stop || !this.#sharing.isActive(sender)) continue
      this.#noteCaughtUp(sender)
      // The clock may have been set back since the `add`.
      progress.sinceMs = Math.min(progress.sinceMs, Date.now())
      const found = await findFirstLedger(this.options, sender, this.#firstSeen.get(sender))
      if (found === null) continue
      Object.assign(progress, found)
      if (found.stop)
        this.options.log.warn(`the webhook of ${integration.name} has stopped: its first ledgers are pruned`)
      this.#saveSoon()
      this.#startSenders()
    }
  }

  async #replace(before: Integration | undefined, after: Integration | undefined): Promise<void> {
    const sender = before && this.#senders.get(before.publicKey)
    await sender?.halt()
    if (after !== undefined && hasWebhook(after)) {
      if (sender !== undefined) sender.integration = after
      // The new settings may name another receiver.
      if (sender?.progress.stop === 'gone') sender.progress.stop = undefined
      if (sender === undefined) this.#noteCaughtUp(this.#add(after, this.#sharing.progressAtPartner(after)))
    } else if (before === undefined || !this.#senders.delete(before.publicKey)) return
    await this.#save(true)
  }

  async #restart(sender: Sender, move: Partial<Progress>): Promise<void> {
    await sender.halt()
    sender.moveTo({ ...sender.progress, ...move })
    this.#afterFork.delete(sender)
    this.#hold()
    await this.#save(true).finally(() => this.#startSenders())
  }

  /** Notes which webhooks lag, and ends the holds that have lasted too long. */
  async #review(): Promise<void> {
    const { ledgers, freeBytes } = this.options
    await this.#placeNew()
    this.#isDiskLow = this.#senders.size > 0 && freeBytes() < HOLD.freeBytes
    for (const sender of this.#senders.values()) {
      const { progress, stop, cursor, lagMs } = sender
      const lags = stop !== undefined || lagMs >= WEBHOOK_LAG_MS
      // After a start, a sender takes a while to find the event at which it was stuck.
      const hasRecovered = sender.hasAdvanced && this.#sharing.isActive(sender)
      if (lags ? progress.lagsSinceMs === undefined : progress.lagsSinceMs !== undefined && hasRecovered) {
        progress.lagsSinceMs = lags ? Date.now() : undefined
        this.#saveSoon()
      }
      if (stop !== 'forked') this.#afterFork.delete(sender)
      else if (!this.#afterFork.has(sender))
        this.#afterFork.set(sender, Math.min(cursor.seq, await ledgers.firstSince(cursor.timeMs ?? 0)))
    }
    this.#hold()
  }

  /** Returns 0 if the sender holds no ledgers. */
  #holdsUntilMs({ progress: { lagsSinceMs } }: Sender): number {
    if (lagsSinceMs === undefined) return Number.POSITIVE_INFINITY
    return this.#isDiskLow || Date.now() >= lagsSinceMs + HOLD.mostMs ? 0 : lagsSinceMs + HOLD.mostMs
  }

  #hold(): void {
    const seqs = [...this.#senders.values()]
      .filter((sender) => this.#holdsUntilMs(sender) > 0)
      .flatMap((sender) => [sender.cursor.seq, this.#storedSeqs.get(sender) ?? 0, this.#afterFork.get(sender) ?? []])
    this.options.ledgers.holdFrom(Math.min(...seqs.flat()), 'webhooks')
  }

  #saveSoon(): void {
    this.#saveTimer ??= setTimeout(() => this.#later(() => this.#saveAndReview()), SAVE_MS).unref()
  }

  async #saveAndReview(): Promise<void> {
    if (this.#saveTimer === undefined) return
    if (this.#senders.values().some((each) => each.stop === 'forked' && !this.#afterFork.has(each)))
      await this.#review()
    await this.#save(false)
  }

  async #save(sync: boolean): Promise<void> {
    clearTimeout(this.#saveTimer)
    this.#saveTimer = undefined
    const seqs = new Map([...this.#senders.values()].map((sender) => [sender, sender.cursor.seq]))
    const all = Object.fromEntries(
      [...this.#senders].map(([key, { progress, integration }]) => [
        key,
        { ...progress, addedMs: integration.webhook.addedMs }
      ])
    )
    await this.options.ledgers.putMeta(WEBHOOKS_META, Buffer.from(JSON.stringify(all)), { sync })
    this.#storedSeqs = seqs
    this.#hold()
  }

  #later(change: () => Promise<void>): void {
    this.#mutex.run(change).catch((error: unknown) => this.#report(error))
  }

  /** Events are then delivered again after a restart, which is no reason to stop the node. */
  #report(error: unknown): void {
    this.options.log.warn(`the progress of the webhooks cannot be stored: ${messageOf(error)}`)
  }
}
