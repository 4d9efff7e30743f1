import { createRequire } from 'node:module'
import { join, relative } from 'node:path'
import { compileFunction } from 'node:vm'
import { build, type Plugin } from 'esbuild'
import { ROOT } from './bundle.ts'
import type { ViolationKind } from './checks.ts'
import { HOTPOCKET_MUTANTS } from './hotpocket-mutants.ts'
import { seedsToTry } from './killers.ts'
import { PLEDGE_MUTANTS } from './pledge-mutants.ts'
import { drawProfile, type Profile } from './profile.ts'
import { Random } from './random.ts'
import { applyReplacements, type Replacement } from './replacements.ts'
import { RULE_MUTANTS } from './rule-mutants.ts'
import { type Core, type Outcome, simulate } from './world.ts'

/** A fault put into a copy of the core; the simulator must find it. */
export interface Mutant {
  name: string
  /** Files are relative to src/consensus. */
  replacements: Replacement[]
  /** Kinds of violation of which one must be found. */
  expected: ViolationKind[]
  /** Where to look: forks are rare, so that a test begins shortly before one that is known. */
  firstSeed: number
  seedsMax: number
  /** Other seeds are not worth their time. */
  needs?: (profile: Profile) => boolean
}

const CORE = 'consensus.ts'
const DECISION = 'decision.ts'
const ABSTENTION = 'abstention.ts'

const FIRST_MUTANTS: Mutant[] = [
  {
    name: 'lock rule removed',
    replacements: [
      {
        file: DECISION,
        from: "this.#vote('prevote', free || unlocked ? hash : null)",
        to: "this.#vote('prevote', hash)"
      }
    ],
    firstSeed: 183,
    seedsMax: 1500,
    expected: ['fork'],
    needs: ({ forkHunt }) => forkHunt
  },
  {
    name: 'lock forgotten at restart',
    replacements: [
      {
        file: DECISION,
        from: 'this.#lock = journaled.lock\n    this.#valid = journaled.lock?.prevotes ?',
        to: 'this.#lock = journaled.lock?.prevotes ? null : journaled.lock\n    this.#valid = false ?'
      }
    ],
    firstSeed: 4578,
    seedsMax: 3000,
    expected: ['fork'],
    needs: ({ forkHunt }) => forkHunt
  },
  {
    name: 'quorum one too small',
    replacements: [{ file: 'quorum.ts', from: 'Math.max(Math.floor((2 * n)', to: '-1 + Math.max(Math.floor((2 * n)' }],
    firstSeed: 1,
    seedsMax: 400,
    expected: ['certificate', 'precommit', 'fork']
  },
  {
    name: 'vote of a non-member counted',
    replacements: [
      {
        file: CORE,
        from: 'if (!this.#members.has(vote.validator)) return\n',
        to: ''
      }
    ],
    firstSeed: 1,
    seedsMax: 400,
    expected: ['certificate', 'precommit', 'fork']
  },
  {
    name: 'one validator counted twice',
    replacements: [
      { file: 'vote-book.ts', from: 'if (votes[vote.kind].has(vote.validator)) return false\n', to: '' },
      {
        file: 'vote-book.ts',
        from: 'votes[vote.kind].set(vote.validator, vote)',
        to: 'votes[vote.kind].set(vote.validator + votes[vote.kind].size, vote)'
      }
    ],
    firstSeed: 1,
    seedsMax: 400,
    expected: ['certificate', 'precommit', 'fork']
  },
  {
    name: 'journaled votes ignored at restart',
    replacements: [{ file: DECISION, from: 'of journaled.votes)', to: 'of journaled.votes.slice(0, 0))' }],
    firstSeed: 1,
    seedsMax: 400,
    expected: ['double-vote', 'fork']
  },
  {
    name: 'journaled proposal ignored at restart',
    replacements: [{ file: CORE, from: 'this.#scheduler.noteProposal()', to: 'void 0' }],
    firstSeed: 1,
    seedsMax: 400,
    expected: ['double-proposal']
  },
  {
    name: 'precommit without content',
    replacements: [
      {
        file: DECISION,
        from: 'if (this.#valid?.round === this.#round) return\n',
        to: "if (this.#step === 'prevote') this.#vote('precommit', hash)\nif (this.#valid?.round === this.#round) return\n"
      }
    ],
    firstSeed: 1,
    seedsMax: 400,
    expected: ['precommit']
  },
  {
    name: 'precommit on any prevotes',
    replacements: [
      {
        file: DECISION,
        from: 'if (most >= this.#quorum) {\n      if (leader !== null)',
        to: 'if (total >= this.#quorum) {\n      if (leader !== null)'
      }
    ],
    firstSeed: 1,
    seedsMax: 400,
    expected: ['precommit', 'fork']
  },
  {
    name: 'closed by precommits of several rounds',
    replacements: [
      {
        file: 'closing.ts',
        from: "const { leader, most } = this.#votes.tally(round, 'precommit')",
        to:
          "const { leader } = this.#votes.tally(round, 'precommit')\n" +
          "const most = new Set(this.#votes.rounds().flatMap((one) => this.#votes.votes(one, 'precommit'))" +
          '.filter((vote) => vote.hash === leader).map((vote) => vote.validator)).size'
      }
    ],
    firstSeed: 1,
    seedsMax: 400,
    expected: ['certificate', 'fork']
  },
  {
    name: 'prevotes of a candidate not counted',
    replacements: [{ file: 'candidates.ts', from: 'this.#isQuorum(prevotes)', to: 'true' }],
    firstSeed: 70,
    seedsMax: 3000,
    expected: ['fork'],
    needs: ({ forkHunt, byzantine }) => forkHunt && byzantine > 0
  },
  {
    name: 'a lock keeps the round of the lock before',
    replacements: [
      {
        file: DECISION,
        from: 'this.#valid = { round: this.#round, ',
        to: 'this.#valid = { round: this.#lock?.ledger.hash === hash ? this.#lock.round : this.#round, '
      }
    ],
    firstSeed: 11,
    seedsMax: 400,
    expected: ['precommit']
  },
  {
    name: 'nothing said again after a restart',
    replacements: [{ file: DECISION, from: '\n    this.#resend()', to: '' }],
    firstSeed: 1,
    seedsMax: 400,
    expected: ['no-progress']
  },
  {
    name: 'a result agreed by a mere majority of the candidate',
    replacements: [
      {
        file: 'quorum.ts',
        from: 'return Math.max(Math.floor(c / 2) + 1, safeFaults(n, q) + 1)',
        to: 'return Math.floor(c / 2) + 1'
      }
    ],
    firstSeed: 12,
    seedsMax: 400,
    expected: ['result'],
    needs: ({ colludes }) => colludes
  },
  {
    name: 'a result agreed by all or none',
    replacements: [
      {
        file: 'quorum.ts',
        from: 'return Math.max(Math.floor(c / 2) + 1, safeFaults(n, q) + 1)',
        to: 'return c'
      }
    ],
    firstSeed: 67,
    seedsMax: 400,
    expected: ['result']
  },
  {
    name: 'abstention after a lost ledger store not kept',
    replacements: [
      {
        file: CORE,
        from: 'mayVoteFrom: this.#journaled?.seq ?? 0',
        to: 'mayVoteFrom: 0'
      }
    ],
    firstSeed: 19,
    seedsMax: 400,
    expected: ['double-vote', 'double-proposal', 'fork']
  },
  {
    name: 'config changed by one approval',
    replacements: [{ file: 'approvals.ts', from: 'count >= quorum', to: 'count >= 1' }],
    firstSeed: 1,
    seedsMax: 400,
    expected: ['config'],
    needs: ({ changeEveryMs }) => changeEveryMs > 0
  },
  {
    name: 'new config left out by some',
    replacements: [
      {
        file: CORE,
        from: 'this.#adoptConfig(ledger.config)',
        to: 'if (!this.isValidator) this.#adoptConfig(ledger.config)'
      }
    ],
    firstSeed: 1,
    seedsMax: 400,
    expected: ['certificate', 'precommit', 'fork', 'no-progress', 'config', 'crash'],
    needs: ({ changeEveryMs }) => changeEveryMs > 0
  },
  {
    name: 'quorum of the first UNL kept',
    replacements: [
      {
        file: CORE,
        from: 'this.#quorum = quorumOf(this.#unl.length, config.threshold)',
        to: 'this.#quorum ||= quorumOf(this.#unl.length, config.threshold)'
      }
    ],
    firstSeed: 1,
    seedsMax: 400,
    expected: ['certificate', 'precommit', 'fork', 'no-progress'],
    needs: ({ changeEveryMs }) => changeEveryMs > 0
  },
  {
    name: 'forwarded input taken twice',
    replacements: [{ file: 'close-ledger.ts', from: ' && !forwarded.has(id)', to: '' }],
    firstSeed: 1,
    seedsMax: 400,
    expected: ['input-twice'],
    needs: ({ forwardEveryMs }) => forwardEveryMs > 0
  },
  {
    name: 'forwarded input taken after its time',
    replacements: [{ file: 'close-ledger.ts', from: 'return untilSeq > seq && untilSeq', to: 'return untilSeq' }],
    firstSeed: 1,
    seedsMax: 400,
    expected: ['input-late', 'input-twice'],
    needs: ({ forwardEveryMs }) => forwardEveryMs > 0
  },
  {
    name: 'forwarded inputs forgotten at restart',
    replacements: [{ file: 'close-ledger.ts', from: 'of [...before, ledger]', to: 'of [ledger]' }],
    firstSeed: 1,
    seedsMax: 3000,
    expected: ['input-twice', 'no-progress', 'fork'],
    needs: ({ forwardEveryMs }) => forwardEveryMs > 0
  },
  {
    name: 'abstention without a journal forgotten',
    replacements: [{ file: ABSTENTION, from: '? this.#endedBy === null :', to: '? false :' }],
    firstSeed: 15,
    seedsMax: 3000,
    expected: ['double-vote', 'double-proposal', 'fork'],
    needs: ({ journalLossRate }) => journalLossRate > 0
  },
  {
    name: 'abstention forgotten once it has ended',
    replacements: [{ file: ABSTENTION, from: 'mayVoteFrom: loss.endedBy + 1', to: 'mayVoteFrom: 0' }],
    firstSeed: 689_792,
    seedsMax: 3000,
    expected: ['double-vote', 'double-proposal', 'fork'],
    needs: ({ journalLossRate, ledgerLossRate }) => journalLossRate > 0 && ledgerLossRate > 0
  },
  {
    name: 'abstention without a journal ended by the clock alone',
    replacements: [{ file: ABSTENTION, from: ' || before.length >= quorum', to: '' }],
    firstSeed: 21,
    seedsMax: 3000,
    expected: ['no-progress'],
    needs: ({ aheadMs }) => aheadMs > 0
  },
  {
    name: 'abstention ended by the next ledger, whatever the others say',
    replacements: [{ file: ABSTENTION, from: 'before.length >= quorum', to: 'before.length >= 0' }],
    firstSeed: 180,
    seedsMax: 3000,
    expected: ['double-vote', 'double-proposal', 'fork'],
    needs: ({ aheadMs }) => aheadMs > 0
  },
  {
    name: 'abstention ended by a ledger whose time is ahead of the clocks',
    replacements: [{ file: ABSTENTION, from: ' && timeMs <= this.#latestMs', to: '' }],
    firstSeed: 183,
    seedsMax: 3000,
    expected: ['double-vote', 'double-proposal', 'fork'],
    needs: ({ aheadMs }) => aheadMs > 0
  }
]

/** Faults in the core that the simulator must find. */
export const MUTANTS: Mutant[] = [...FIRST_MUTANTS, ...RULE_MUTANTS, ...PLEDGE_MUTANTS, ...HOTPOCKET_MUTANTS]

const CONSENSUS = join(ROOT, 'src/consensus')
const ENTRY =
  "export { Consensus } from './consensus.js'; export { closeLedger, tipOf } from './close-ledger.js'; export * from './abstention.js'"

const NO_INVARIANTS: Replacement[] = [
  { file: 'consensus.ts', from: 'this.#invariants.check(effect)', to: '' },
  { file: 'consensus.ts', from: 'this.#invariants.checkClosed(closed)', to: '' }
]

/**
 * Bundles and loads the core with the replacements made, each exactly once. By default the core's own invariants are
 * off. They would stop many mutants first, and so hide whether the simulator's checks can fail.
 *
 * @throws Error when a text to replace is not there: the mutant must then be brought up to date
 */
export async function loadMutant(mutant: Pick<Mutant, 'replacements'>, { hasInvariants = false } = {}): Promise<Core> {
  const replacements = hasInvariants ? mutant.replacements : [...mutant.replacements, ...NO_INVARIANTS]
  const mutated = applyReplacements('src/consensus', replacements)
  const mutate: Plugin = {
    name: 'mutate',
    setup: ({ onLoad }) =>
      onLoad({ filter: /consensus/ }, ({ path }) => {
        const contents = mutated.get(relative(CONSENSUS, path))
        return contents === undefined ? null : { contents, loader: 'ts' }
      })
  }
  const { outputFiles } = await build({
    stdin: { contents: ENTRY, resolveDir: CONSENSUS },
    bundle: true,
    platform: 'node',
    define: { 'import.meta.url': JSON.stringify(import.meta.url) },
    plugins: [mutate],
    write: false,
    logLevel: 'error'
  })
  const module = { exports: {} }
  compileFunction(`'use strict';${outputFiles[0]?.text}`, ['module', 'require'])(module, createRequire(import.meta.url))
  return module.exports as Core
}

/** Runs seeds until one finds the mutant's fault. @returns null when none of `seeds` did */
export function hunt(core: Core, mutant: Mutant, firstSeed: number, seeds: number): Outcome | null {
  const suits = (seed: number): boolean => mutant.needs?.(drawProfile(new Random(seed))) !== false
  for (const seed of seedsToTry(mutant.name, firstSeed, seeds, suits)) {
    const outcome = simulate(core, seed, { healing: mutant.expected.includes('no-progress') })
    if (outcome.violation !== null && mutant.expected.includes(outcome.violation.kind)) return outcome
  }
  return null
}
