import type { UnitMutant } from './unit-mutants.js'

const ORPHANS = 'test/unit/ledger/orphans.test.ts'
const RECOVERY = 'test/unit/ledger/recovery.test.ts'
const RECOVER = 'test/unit/node/recover.test.ts'

/** Faults in what a node trusts: a start without history, and a recovery. */
export const TRUST_MUTANTS: UnitMutant[] = [
  {
    name: 'trust: a milestone has more proposals than its UNL has validators',
    replacements: [{ file: 'ledger/trust.ts', from: 'header.proposals.length <= unl.length', to: 'true' }],
    test: ORPHANS
  },
  {
    name: 'trust: a base needs no ledger after it',
    replacements: [{ file: 'ledger/start-from.ts', from: 'if (next === undefined) return', to: 'if (seq > 0) return' }],
    test: ORPHANS
  },
  {
    name: 'trust: a false milestone keeps a true start out',
    replacements: [{ file: 'ledger/start-from.ts', from: 'seq >= chain.first - 1 && ', to: '' }],
    test: ORPHANS
  },
  {
    name: 'trust: a recovery needs no name',
    replacements: [{ file: 'ledger/recovery.ts', from: 'accepted.has(hash) ?', to: 'true ?' }],
    test: RECOVERY
  },
  {
    name: 'trust: a recovery may be left out',
    replacements: [
      {
        file: 'ledger/check.ts',
        from: 'next.recoveredAt !== config.recoveredAt',
        to: 'next.recoveredAt === header.seq'
      }
    ],
    test: RECOVERY
  },
  {
    name: 'trust: a recovery may carry users',
    replacements: [{ file: 'ledger/recovery.ts', from: '!isEmpty || ', to: '' }],
    test: RECOVERY
  },
  {
    name: 'trust: a recovery may carry votes',
    replacements: [{ file: 'ledger/recovery.ts', from: 'hasVotes || ', to: '' }],
    test: RECOVERY
  },
  {
    name: 'trust: a recovery drops the config that the contract asked for',
    replacements: [{ file: 'ledger/recovery.ts', from: 'requested ?? null', to: 'null' }],
    test: RECOVERY
  },
  {
    name: 'trust: a stored recovery counts as damage',
    replacements: [{ file: 'ledger/recovery.ts', from: '{ has: () => true }', to: '{ has: () => false }' }],
    test: RECOVERY
  },
  {
    name: 'trust: a recovery is written under another hash',
    replacements: [{ file: 'node/operator/offline/recover.ts', from: '!accepted.includes(ledger.hash)', to: 'false' }],
    test: RECOVER
  },
  {
    name: 'trust: a repeated command recovers twice',
    replacements: [
      {
        file: 'node/operator/offline/recover.ts',
        from: 'if (last === undefined) return null',
        to: 'if (last === undefined || last.seq > 0) return null'
      }
    ],
    test: RECOVER
  },
  {
    name: 'trust: a recovery drops the last execution',
    replacements: [
      {
        file: 'node/operator/offline/recovery-plan.ts',
        from: 'return result ?? (',
        to: 'return skippedRun(ledger).result ?? ('
      }
    ],
    test: RECOVER
  },
  {
    name: 'trust: a recovery ignores a newer journal',
    replacements: [{ file: 'node/operator/offline/recovery-plan.ts', from: 'newestSeq > seq + 1', to: 'false' }],
    test: RECOVER
  },
  {
    name: 'trust: ledgers that hold the recovery are discarded',
    replacements: [
      { file: 'node/operator/offline/recover.ts', from: ' && accepted.some((hash) => !held.includes(hash))', to: '' }
    ],
    test: RECOVER
  },
  {
    name: 'trust: a node starts on an unnamed recovery',
    replacements: [{ file: 'node/recovery/recoveries.ts', from: '!ledgers.recoveries.has(hash)', to: "hash === ''" }],
    test: RECOVER
  },
  {
    name: 'trust: an abandoned branch is let in',
    replacements: [{ file: 'node/recovery/gap.ts', from: 'guest.seq >= first.seq', to: 'guest.seq > first.seq' }],
    test: RECOVER
  },
  {
    name: 'trust: a client stays on the abandoned branch',
    replacements: [{ file: 'client/messages.ts', from: 'if (missing === undefined) return', to: 'return' }],
    test: RECOVER
  },
  {
    name: 'trust: a client needs no name for a recovery',
    replacements: [{ file: 'client/messages.ts', from: 'checkRecoveries(recoveries, accepted, url)', to: '' }],
    test: RECOVER
  },
  {
    name: 'trust: a waiting node fetches the abandoned branch',
    replacements: [{ file: 'node/recovery/recoveries.ts', from: '?? 0) > greeting.seq', to: '?? 0) >= greeting.seq' }],
    test: RECOVER
  }
]
