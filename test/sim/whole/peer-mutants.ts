import { ALL_NEEDED, AWAY, CHANGING, HUSHED, LOSING, QUIET, type WholeMutant } from './mutant-profiles.ts'

const ALONE_WITH_POWER_CUTS = {
  ...QUIET,
  n: 1,
  quorum: 1,
  mayVote: true,
  crashEveryMs: 200,
  powerShare: 1,
  downMs: 10,
  inputEveryMs: 20
}

/** Faults in what a node makes of its peers, of changes of the config, of what was lost, and in its limits. */
export const PEER_MUTANTS: WholeMutant[] = [
  {
    name: 'result proposed before its record is on disk',
    replacements: [
      { file: 'engine/replication/disk.ts', from: 'journal.carryResults(() => ledgers.executions.unsynced)', to: '' }
    ],
    expected: ['outputs', 'no-progress'],
    override: ALONE_WITH_POWER_CUTS
  },
  {
    name: 'result left in the journal after a power cut',
    replacements: [
      { file: 'engine/replication/disk.ts', from: 'await restoreResultFromFile(ledgers, paths.journal)', to: '' }
    ],
    expected: ['outputs', 'no-progress'],
    override: ALONE_WITH_POWER_CUTS
  },
  {
    name: 'ledgers of peers taken unseen',
    replacements: [
      {
        file: 'engine/replication/history/ledger-stages.ts',
        from: 'if (problem !== null) throw new BadLedger(problem)',
        to: ''
      }
    ],
    expected: ['fork', 'chain', 'certificate', 'fatal'],
    override: { ...QUIET, byzantine: 1, crashEveryMs: 500, downMs: 1000 },
    firstSeed: 1000
  },
  {
    name: 'config that a ledger changes not taken over',
    replacements: [{ file: 'engine/replication/driver/chain.ts', from: 'this.#agreed = config', to: '' }],
    expected: ['no-progress', 'fatal', 'limit'],
    override: CHANGING
  },
  {
    name: 'contract sees the UNL before the ledger',
    replacements: [
      {
        file: 'engine/replication/execution/ledger-runs.ts',
        from: 'executionOf(ledger, agreed)',
        to: 'executionOf(ledger, { ...agreed, unl: (this.unlBefore ??= agreed.unl) })'
      }
    ],
    expected: ['false-result', 'state'],
    override: CHANGING
  },
  {
    name: 'loss of the journal forgotten at the next start',
    replacements: [
      {
        file: 'engine/replication/driver/journal-note.ts',
        from: 'return { atMs: Number(sinceMs) }',
        to: 'return null'
      }
    ],
    expected: ['said-twice'],
    override: LOSING
  },
  {
    name: 'votes while the ledgers are older than the journal',
    replacements: [
      {
        file: 'engine/replication/driver/journaled.ts',
        from: 'abstentionReasons,\n    newest',
        to: 'abstentionReasons: [], newest'
      },
      {
        file: 'engine/replication/driver/journal-note.ts',
        from: 'const lostAtMs = isFresh && !isKnown ? 0 : nowMs',
        to: 'const lostAtMs = 0'
      }
    ],
    expected: ['said-twice'],
    override: LOSING
  },
  {
    name: 'silent while the ledgers are older than the journal, though all must vote',
    replacements: [
      {
        file: 'consensus/abstention.ts',
        from: "'ledgers-lost': { abstainsWhen: [",
        to: "'ledgers-lost': { abstainsWhen: ['needed', "
      }
    ],
    expected: ['no-progress'],
    override: ALL_NEEDED
  },
  {
    name: 'proposals of closed ledgers kept',
    replacements: [
      {
        file: 'engine/replication/driver/effects.ts',
        from: 'this.#options.pool.forgetBefore(ledger.header.seq)',
        to: ''
      }
    ],
    expected: ['limit']
  },
  {
    name: 'names of messages kept for ever',
    replacements: [
      { file: 'engine/replication/driver/effects.ts', from: 'this.#intake.forgetUntil(ledger.header.seq)', to: '' }
    ],
    expected: ['limit'],
    override: QUIET
  },
  {
    name: 'claims of peers kept for ever',
    replacements: [
      {
        file: 'engine/replication/history/catch-up.ts',
        from: 'this.#claims.set(peer, Math.max',
        to: 'this.#claims.set(peer + seq, Math.max'
      }
    ],
    expected: ['limit', 'no-progress'],
    override: { ...QUIET, byzantine: 1, crashEveryMs: 500, downMs: 1000 }
  },
  {
    name: 'inputs of an own proposal are handed on before its ledger is on disk',
    replacements: [
      {
        file: 'engine/replication/forwarding/forwarder.ts',
        from: ' || this.#proposedSeq > this.#seq) return',
        to: ') return'
      }
    ],
    expected: ['input-twice'],
    override: HUSHED
  },
  {
    name: 'who goes on from a later ledger knows too little to vote',
    replacements: [
      {
        file: 'governance/join/join-services.ts',
        from: 'const latest = tip - LIMITS.forwardLedgers',
        to: 'const latest = tip - 1'
      }
    ],
    expected: ['no-progress'],
    firstSeed: 9,
    override: AWAY
  },
  {
    name: 'silent without a journal where all must vote',
    replacements: [
      {
        file: 'consensus/abstention.ts',
        from: 'quorum === validators',
        to: 'false'
      }
    ],
    expected: ['no-progress'],
    needs: ({ amnesiaRate }) => amnesiaRate > 0
  },
  {
    name: 'no vote where too many have contradicted themselves',
    replacements: [
      {
        file: 'consensus/decision.ts',
        from: "else if (isTime) this.#vote('prevote', null)",
        to: ''
      },
      {
        file: 'consensus/roll-call.ts',
        from: '!proposals.has(validator)',
        to: '!proposals.has(validator) || proposals.equivocators.has(validator)'
      }
    ],
    expected: ['no-progress'],
    needs: ({ amnesiaRate }) => amnesiaRate > 0
  }
]
