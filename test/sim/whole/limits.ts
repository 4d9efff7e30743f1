import { collectionSizes } from '../../helpers/collection-sizes.ts'
import type { WholeProfile } from './profile.ts'
import type { WholeNode } from './whole-node.ts'

/** What the bounds of a run depend on. */
interface Scale {
  /** Nodes that may ever be in the UNL. */
  members: number
  /** Byzantine ones of them. */
  liars: number
  users: number
  /** Of the ledger that is being decided. */
  round: number
}

/** Proposals of one validator for one seq that are looked at, and those that votes name. */
const looked = ({ members, liars }: Scale): number => 3 * members + liars * (3 + 2 * members)
const perUser = ({ users }: Scale): number => Math.max(users, MOST_OF_OTHERS)
const perMember = ({ members }: Scale): number => members

/** What may be in each collection that can hold more than a few things, from the limits that the sources promise. */
const MOST: Record<string, number | ((scale: Scale) => number)> = {
  'RoundVotes.precommit': perMember,
  'RoundVotes.prevote': perMember,
  'ForwardBook.known': 2048,
  'BatchIntake.justTaken': ({ users }) => 1024 * users,
  'BatchIntake.waiting': ({ users }) => 1024 * users,
  // One for each of those batches.
  'LoadShedder.charges': ({ users }) => 1024 * users,
  'Backfill.sweeps': perMember,
  // At most every other ledger of a run begins a hole.
  'Holes.list': 1024,
  'CandidateBook.byRound': 41,
  'CatchUp.claims': perMember,
  'OwnMessages.inJournal': looked,
  'ConsensusDriver.queue': 20_000,
  'OwnMessages.votes': ({ round }) => 2 * round + 64,
  'ContentFinder.asked': (scale) => 32 * looked(scale),
  'ContentFinder.hints': ({ members }) => 32 * members,
  'CostBook.callers': perUser,
  // An address has two.
  'CostBook.accounts': (scale) => 2 * perUser(scale),
  'Decision.dissenters': perMember,
  'Decision.voted': ({ round }) => 2 * round + 64,
  'Demotions.untilMs': perMember,
  'EarlyMessages.attestations': perMember,
  'EarlyMessages.candidates': perMember,
  'EarlyMessages.proposals': perMember,
  'EarlyMessages.votes': ({ members }) => 8 * members,
  'EventLog.early': 1024,
  'ForwardInbox.missing': ({ users }) => 1024 * users,
  'ForwardInbox.observers': perMember,
  'EvidenceStore.entries': ({ members }) => (6 + 32) * members,
  // Pages of 4 KiB, 256 MiB at most.
  'HeldBlocks.blocks': 65_536,
  // Of the last ledger, of the one that is being written, and of the two after it.
  'HeardMessages.messages': 4,
  // Ledgers of the last minute.
  'CloseTimes.closes': 6000,
  // Hashes in a journal of 4 MiB, of records that take at least 150 bytes with the proposals that name them.
  'Journal.parts': 28_000,
  'LedgerResults.listeners': 65_536,
  'LoadShedder.refused': perUser,
  'LocalResult.saved': 1024 + 64,
  'FastForward.late': 1024,
  'OriginShares.held': perUser,
  'OriginShares.loads': perUser,
  'PendingInputs.deferred': perUser,
  'PendingInputs.entries': ({ users }) => 1024 * users,
  'PendingInputs.queues': ({ users }) => users,
  'RequestService.afterLedger': 65_536,
  'RequestService.queued': 65_536,
  'RequestService.waiters': 65_536,
  'ProposalBook.byHash': looked,
  'ProposalBook.built': 64,
  'ProposalBook.contents': 64,
  'ProposalBook.wanted': (scale) => 32 * looked(scale),
  'ProposalPool.forwardsSent': 1024,
  'ProposalPool.checked': (scale) => 2 * looked(scale),
  'ProposalPool.named': looked,
  'ProposalPool.seen': ({ members }) => 3 * members,
  'PipeliningThrottle.closedLoop': 64,
  'PipeliningThrottle.authors': perUser,
  'ResultTally.counted': perMember,
  'ResultTally.counts': perMember,
  // The contract has a file for each user, and a few others.
  'SnapshotFiles.touched': ({ users }) => users + MOST_OF_OTHERS,
  'SignedInputs.unreported': 4096,
  'SignedInputs.waiting': ({ users }) => users,
  // What one ledger takes and carries.
  'UserInputs.own': ({ users }) => 1024 * users,
  // AWAITED_LEDGERS: a node that executes far behind the last ledger owes an answer for each of them.
  'UserInputs.unanswered': 256,
  'UserProofs.inputs': 16_384,
  'UserProofs.known': 8192,
  'VoteBook.rounds': 41,
  'VoteBook.latest': perMember,
  'Backlog.recent': 17,
  'Failures.recent': 32,
  'ApprovalBook.entries': perMember,
  'Approvals.heard': perMember,
  'Approvals.own': 64
}
/** All others. */
const MOST_OF_OTHERS = 32

/**
 * Says which collection of a node holds more than it may; null when none does.
 *
 * @param loadKeys how many keys a scene of load has used so far
 */
export function findOverflow({ node }: WholeNode, profile: WholeProfile, members: number, loadKeys = 0): string | null {
  if (node === null) return null
  const { byzantine } = profile
  // One user of batches never connects.
  const users = profile.users + Number(profile.batchEveryMs > 0) + loadKeys
  const scale: Scale = { members, liars: byzantine, users: users + byzantine, round: node.engine.status.round }
  const sizes = collectionSizes({ debugCollections: () => node })
  if (!('ConsensusDriver.queue' in sizes)) return 'its collections where the simulator cannot count them'
  for (const [name, size] of Object.entries(sizes)) {
    const most = MOST[name] ?? MOST_OF_OTHERS
    const max = typeof most === 'number' ? most : most(scale)
    if (size > max) return `${size} things in ${name}, at most ${max}`
  }
  return null
}
