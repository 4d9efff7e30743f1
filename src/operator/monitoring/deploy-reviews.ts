/**
 * Lets an operator review and approve a deploy in the console. A session of the console is weaker than a shell on the
 * node, so it can only second what another validator has proposed. It names a hash, and can supply no file or option.
 *
 * The review is `hp-p2p deploy --dry-run` in a process of its own, which keeps the work away from the ledgers. That
 * command runs a program that is new to the network only in a sandbox without network, unless it gets `--unconfined`,
 * which it never gets here.
 */
import type { Hash, PublicKey } from '../../base/model/index.ts'
import { BoundedMap } from '../../base/util/collections/index.ts'
import { tryParseJson } from '../../base/util/json.ts'
import { describeGrantCost, findUnmetNeeds, formatNeeds } from '../../config/index.ts'
import { AdminError, type AdminSource, type ApprovalResult } from '../admin-api/index.ts'
import { isConfined, type NodeView } from '../node-view.ts'
import { type CommandResult, runOwnCommand } from '../own-command.ts'
import type { DeployReview, DeployReviews, DryRun } from '../web-console/index.ts'

/** The time limit only ends a command that hangs, so it grows with the state: by a second for each MB. */
const timeLimitMs = (stateBytes: number): number => 30 * 60_000 + Math.ceil(stateBytes / 1000)
const REVIEWS_KEPT = 8
/** A busy network changes its data all the time, so a review must hold for as long as it takes to read. */
const VALID_MS = 5 * 60_000
const OUTDATED = 'the data has changed since this dry run: run it again'

interface KeptReview {
  review: DeployReview
  stateRoot: Hash
  validUntilMs: number
}

type DryRunCommand = (hash: Hash, option: '--no-try' | '--json') => Promise<CommandResult>

/** Returns a function that runs the dry run of the node in `dir`. */
export function dryRunCommand(dir: string, signal: AbortSignal, stateBytes: () => number): DryRunCommand {
  return (hash, option) => runOwnCommand(['deploy', dir, hash, '--dry-run', option], signal, timeLimitMs(stateBytes()))
}

export class Reviews implements DeployReviews {
  readonly #admin: Pick<AdminSource, 'config' | 'deployments' | 'describeProgram' | 'state' | 'approve'>
  readonly #self: PublicKey
  readonly #signal: AbortSignal
  readonly #command: DryRunCommand
  readonly #canConfine: () => boolean
  readonly #reviews = new BoundedMap<string, KeptReview>(REVIEWS_KEPT)
  #isBusy = false

  constructor(
    admin: AdminSource,
    node: Pick<NodeView, 'publicKey' | 'signal' | 'engine' | 'config'>,
    command: DryRunCommand
  ) {
    this.#admin = admin
    this.#self = node.publicKey
    this.#signal = node.signal
    this.#canConfine = () => isConfined(node)
    this.#command = command
  }

  review(hash: Hash, again: boolean): DeployReview {
    this.#requireProposed(hash)
    const known = this.#reviews.get(this.#keyOf(hash))
    if (known !== undefined && !(again && known.review.isDone) && !this.#isOutdated(known)) return known.review
    // Each dry run costs a copy of the state.
    if (this.#isBusy) throw new AdminError('refused', 'another dry run is under way: try again when it has finished')
    this.#isBusy = true
    const review: DeployReview = {
      differences: null,
      dryRun: null,
      notes: '',
      refusal: null,
      isDone: false,
      startMs: Date.now()
    }
    const kept = { review, stateRoot: this.#admin.state().root, validUntilMs: Number.POSITIVE_INFINITY }
    this.#reviews.set(this.#keyOf(hash), kept)
    void this.#examine(hash, review)
      .catch((error: Error) => {
        review.refusal = `the review has failed: ${error.message}`
      })
      .finally(() => {
        review.isDone = true
        kept.validUntilMs = Date.now() + VALID_MS
        this.#isBusy = false
      })
    return review
  }

  async approve(hash: Hash): Promise<ApprovalResult> {
    this.#requireProposed(hash)
    const kept = this.#reviews.get(this.#keyOf(hash))
    if (!kept?.review.isDone) throw new AdminError('refused', 'this deploy has not been reviewed: wait for its dry run')
    if (kept.review.refusal !== null) throw new AdminError('refused', kept.review.refusal)
    if (this.#isOutdated(kept)) throw new AdminError('refused', OUTDATED)
    return await this.#admin.approve({ wish: { kind: 'program', hash } })
  }

  #isOutdated({ stateRoot, validUntilMs }: KeptReview): boolean {
    return Date.now() > validUntilMs && stateRoot !== this.#admin.state().root
  }

  /** A review describes one step, and is worthless once another program is in force. */
  #keyOf(hash: Hash): string {
    return `${this.#admin.config().agreed.program} ${hash}`
  }

  #requireProposed(hash: Hash): void {
    const change = this.#admin.config().pending.find(({ wish }) => wish.kind === 'program' && wish.hash === hash)
    if (change?.supporters.some((key) => key !== this.#self)) return
    throw new AdminError('refused', 'no other validator proposes this program now: `hp-p2p deploy` proposes one')
  }

  async #examine(hash: Hash, review: DeployReview): Promise<void> {
    const compared = await this.#command(hash, '--no-try')
    review.notes = compared.stderr
    if (!compared.isOk) {
      review.refusal = 'the program could not be compared with the one in force'
      return
    }
    // The last lines say that this first step has run nothing.
    review.differences = compared.stdout.trimEnd().split('\n').slice(0, -2).join('\n').trimEnd()
    const tried = await this.#command(hash, '--json')
    const printed = tryParseJson(tried.stdout) as { trial?: DryRun } | null | undefined
    review.dryRun = printed?.trial ?? null
    review.notes = tried.stderr
    const { verdict } = review.dryRun ?? {}
    if (verdict === 'failed' || verdict === 'differs') review.refusal = 'the program has not passed its dry run'
    // Only the lack of a sandbox excuses a missing verdict. Otherwise the program itself may have ended the command.
    else if (verdict === undefined && this.#canConfine())
      review.refusal = 'its dry run has ended without a result: run it again, or approve it with `hp-p2p deploy`'
    else review.refusal = await this.#checkNeeds(hash)
  }

  /** Granting and denying are decisions about this machine, which the console cannot make. */
  async #checkNeeds(hash: Hash): Promise<string | null> {
    const { settings } = await this.#admin.describeProgram(hash, this.#signal)
    const { grants } = await this.#admin.deployments()
    const unmet = findUnmetNeeds(settings, grants)
    if (unmet.length === 0) return null
    return `the program asks for more than this node grants: set ${formatNeeds(unmet, grants)} in hp.cfg and restart the node, or use \`hp-p2p deploy --deny\`${describeGrantCost(unmet)}`
  }
}
