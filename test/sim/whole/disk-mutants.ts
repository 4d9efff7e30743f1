import { DAMAGING, DIFFERING, QUIET, type WholeMutant } from './mutant-profiles.ts'
import type { WholeProfile } from './profile.ts'

const mayCrash = ({ crashEveryMs, crashOnIoRate }: WholeProfile): boolean => crashEveryMs + crashOnIoRate > 0

/** Faults in what a node makes of its own disk, ledgers and executions. */
export const DISK_MUTANTS: WholeMutant[] = [
  {
    name: 'an execution that ends its node begins again for ever',
    replacements: [
      { file: 'storage/ledger/executions.ts', from: 'if (record.attempts >= ATTEMPTS_MAX) return false', to: '' }
    ],
    expected: ['no-progress'],
    override: { ...QUIET, deadlyRate: 0.1, downMs: 10, faultMs: 2000 }
  },
  {
    name: 'what nobody can come to again lost with the power',
    replacements: [
      { file: 'engine/replication/execution/ledger-runs.ts', from: 'await state.preserve()', to: 'void 0' }
    ],
    expected: ['no-progress'],
    override: {
      ...QUIET,
      n: 1,
      quorum: 1,
      mayVote: true,
      crashEveryMs: 200,
      powerShare: 1,
      downMs: 10,
      inputEveryMs: 20
    }
  },
  {
    name: 'what nobody can come to again noted before it is on disk',
    replacements: [
      {
        file: 'engine/replication/execution/ledger-runs.ts',
        from: 'await state.preserve()',
        to: 'void state.preserve()'
      }
    ],
    firstSeed: 7,
    expected: ['no-progress'],
    override: {
      ...QUIET,
      n: 1,
      quorum: 1,
      mayVote: true,
      crashEveryMs: 150,
      crashOnIoRate: 0.02,
      powerShare: 0.5,
      downMs: 10,
      inputEveryMs: 20
    }
  },
  {
    name: 'a commit that a power cut has undone is not made again',
    replacements: [
      { file: 'engine/replication/execution/executor.ts', from: 'await commitIfAgreed(ledgers, state)', to: 'void 0' }
    ],
    firstSeed: 8,
    expected: ['no-progress'],
    override: {
      ...QUIET,
      n: 1,
      quorum: 1,
      mayVote: true,
      crashEveryMs: 150,
      crashOnIoRate: 0.02,
      powerShare: 1,
      downMs: 10,
      inputEveryMs: 20
    }
  },
  {
    name: 'driver goes on before a closed ledger is on disk',
    replacements: [
      {
        file: 'engine/replication/driver/effects.ts',
        from: 'await this.#options.chain.append(',
        to: 'void this.#options.chain.append('
      }
    ],
    firstSeed: 43,
    expected: ['not-durable', 'fatal'],
    override: { ...QUIET, slowDisks: 1, delayMs: 0.5 }
  },
  {
    name: 'closed ledger written without a sync',
    replacements: [{ file: 'engine/replication/driver/chain.ts', from: '{ sync: true }', to: '{ sync: false }' }],
    expected: ['not-durable']
  },
  {
    name: 'store does not ask LevelDB for a sync',
    replacements: [{ file: 'storage/ledger/leveldb/db.ts', from: 'sync: options.sync', to: 'sync: false' }],
    expected: ['not-durable']
  },
  {
    name: 'execution begins before its ledger is on disk',
    replacements: [
      {
        file: 'engine/replication/driver/chain.ts',
        from: 'await this.#ledgers.appendAll(',
        to: 'for (const { ledger } of run) for (const early of this.#stages.flat()) early.ledgerClosed(ledger, beganMs)\n    await this.#ledgers.appendAll('
      }
    ],
    expected: ['not-durable', 'fatal']
  },
  {
    name: 'driver sends while its journal is still being written',
    replacements: [
      {
        file: 'engine/replication/driver/effects.ts',
        from: 'await this.#options.journal.flush()',
        to: 'void this.#options.journal.flush()'
      }
    ],
    expected: ['not-durable']
  },
  {
    name: 'journal that was read back not synced',
    replacements: [
      {
        file: 'engine/replication/driver/journal.ts',
        from: 'await file.replace(Buffer.concat([',
        to: 'if (length < bytes.length) await file.replace(Buffer.concat(['
      }
    ],
    firstSeed: 7,
    expected: ['not-durable', 'said-twice'],
    override: {
      ...QUIET,
      crashEveryMs: 300,
      crashOnIoRate: 0.02,
      powerShare: 0,
      allShare: 0.3,
      downMs: 10,
      lossRate: 0.2
    }
  },
  {
    name: 'own votes not read back',
    replacements: [{ file: 'engine/replication/driver/journaled.ts', from: 'votes.push(own)', to: '' }],
    firstSeed: 15,
    expected: ['said-twice'],
    needs: mayCrash
  },
  {
    name: 'lock without its precommit binds',
    replacements: [
      {
        file: 'engine/replication/driver/journaled.ts',
        from: 'isLockHidden ||= newLock === null',
        to: 'isLockHidden ||= newLock === null\n      lock = newLock'
      }
    ],
    expected: ['no-progress'],
    override: {
      ...QUIET,
      n: 1,
      quorum: 1,
      crashEveryMs: 200,
      crashOnIoRate: 0.05,
      powerShare: 1,
      downMs: 10,
      inputEveryMs: 5
    }
  },
  {
    name: 'own proposal not read back',
    replacements: [
      {
        file: 'engine/replication/driver/journaled.ts',
        from: 'if (record.proposal !== undefined) own = proposal',
        to: ''
      }
    ],
    expected: ['said-twice'],
    needs: mayCrash
  },
  {
    name: 'proposals that a lock needs not written into the journal',
    replacements: [
      {
        file: 'engine/replication/driver/journaled.ts',
        from: 'if (inJournal.has(hash) || message === undefined) continue',
        to: 'if (message !== null) continue'
      }
    ],
    expected: ['fatal'],
    needs: mayCrash
  },
  {
    name: 'journal of another salt taken for the own one',
    replacements: [
      {
        file: 'engine/replication/driver/journal-note.ts',
        from: 'isKnown = salt === journal.salt',
        to: 'isKnown = salt !== undefined'
      }
    ],
    expected: ['said-twice'],
    needs: ({ flipRate }) => flipRate > 0,
    override: { flipRate: 1, lossRate: 0.05, crashEveryMs: 300, downMs: 10, skewMs: 0 }
  },
  {
    name: 'inputs in a ledger wait on',
    firstSeed: 2,
    replacements: [
      { file: 'engine/replication/inputs/user-inputs.ts', from: 'this.pending.ledgerClosed(inputs, beganMs)', to: '0' }
    ],
    expected: ['input-twice']
  },
  {
    name: 'agreed state not committed',
    replacements: [
      { file: 'engine/replication/execution/executor.ts', from: 'await state.commit(result.stateRoot)', to: '' }
    ],
    expected: ['state', 'no-progress', 'fatal']
  },
  {
    name: 'void execution not undone',
    replacements: [
      {
        file: 'engine/replication/execution/executor.ts',
        from: 'return await stateRepair.rollBack()',
        to: 'return true'
      }
    ],
    expected: ['state', 'false-result', 'no-progress'],
    override: DIFFERING
  },
  {
    name: 'failed execution not undone',
    replacements: [
      {
        file: 'engine/replication/execution/ledger-runs.ts',
        from: 'await this.#options.stateRepair.rollBack()',
        to: ''
      }
    ],
    expected: ['state', 'false-result', 'no-progress', 'fatal'],
    override: { failShare: 0.2 }
  },
  {
    name: 'own result committed although another is agreed',
    replacements: [
      {
        file: 'engine/replication/execution/executor.ts',
        from: 'if (!mayCommit(result, agreed, this.#runs.firstConfig))',
        to: 'if (false)'
      }
    ],
    expected: ['state', 'fatal', 'no-progress'],
    needs: ({ flaky }) => flaky > 0,
    override: { flakyRate: 0.3 }
  },
  {
    name: 'execution goes on behind the ledger that was cut',
    replacements: [
      {
        file: 'engine/replication/execution/resume.ts',
        from: 'return Math.max(ledgers.first(), await findUnrecorded(ledgers, seq, root))',
        to: 'return seq + 1'
      }
    ],
    expected: ['state', 'false-result', 'no-progress', 'fatal', 'false-output'],
    needs: mayCrash
  },
  {
    name: 'state not looked at after a restart',
    replacements: [
      { file: 'engine/replication/execution/resume.ts', from: ' || !(await recover(state, root))', to: '' }
    ],
    expected: ['state', 'false-result', 'no-progress', 'fatal'],
    needs: mayCrash
  },
  {
    name: 'outputs handed out before they are agreed',
    replacements: [
      {
        file: 'engine/replication/execution/executor.ts',
        from: 'this.#unsettled = run',
        to: "this.#unsettled = run\n    void this.#options.answers.give({ status: 'ok', ...run })"
      }
    ],
    expected: ['false-output', 'output-twice'],
    override: DIFFERING
  },
  {
    name: 'old ledgers are not looked at',
    replacements: [{ file: 'engine/replication/assemble.ts', from: 'lifecycle.watch(scrub.start())', to: '' }],
    firstSeed: 11,
    expected: ['no-progress'],
    override: DAMAGING
  },
  {
    name: 'ledgers fetched are not waited for',
    replacements: [
      {
        file: 'engine/replication/history/ledger-stages.ts',
        from: 'await chain.adopt(ledger, certificate)',
        to: 'void chain.adopt(ledger, certificate)'
      },
      { file: 'engine/replication/history/index.ts', from: 'await driver.whenIdle()', to: '' },
      {
        file: 'engine/replication/history/ledger-stages.ts',
        from: 'if (chain.tip() < ledger.header.seq) throw',
        to: 'if (false) throw'
      }
    ],
    expected: ['blamed'],
    needs: mayCrash
  },
  {
    name: 'nobody is asked for missed ledgers',
    replacements: [
      {
        file: 'engine/replication/history/catch-up.ts',
        from: 'while (!this.#stopping.signal.aborted && this.#hasClaims())',
        to: 'while (false)'
      }
    ],
    expected: ['no-progress'],
    needs: mayCrash
  },
  {
    name: 'outputs of a ledger handed out again',
    replacements: [
      { file: 'engine/replication/execution/delivered.ts', from: 'if (timeMs <= this.#timeMs) return false\n', to: '' }
    ],
    expected: ['output-twice'],
    override: { ...QUIET, crashEveryMs: 300, powerShare: 0, allShare: 0, downMs: 10, damageRate: 0.7 }
  }
]
