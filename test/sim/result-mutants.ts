import type { UnitMutant } from './unit-mutants.js'

const mutantIn =
  (test: string) =>
  (name: string, file: string, from: string, to = ''): UnitMutant => ({
    name: `journaled result: ${name}`,
    replacements: [{ file, from, to }],
    test: `test/unit/node/${test}.test.ts`
  })

const result = mutantIn('journaled-result')
const recover = mutantIn('recover')
const EXECUTIONS = 'ledger/executions.ts'

/** Faults in keeping a result that the ledger store has written without a sync. */
export const RESULT_MUTANTS: UnitMutant[] = [
  result('the store never syncs one', EXECUTIONS, 'mustLast && !isDeferred', 'false'),
  result('a second one is not synced', EXECUTIONS, ' && before.result === null'),
  result('the next ledger leaves it out', EXECUTIONS, 'unsynced?.seq !== seq', 'true'),
  result('another ledger gets it', EXECUTIONS, 'tip.hash === record.ledgerHash', 'true'),
  result('a compaction drops it', 'node/driver/journal.ts', '    this.#addedResult = null\n'),
  recover('recover misses it', 'node/operator/offline/recover.ts', 'await restoreResultFromFile(', 'Array.of('),
  recover('it goes with the old key', 'node/operator/offline/rekey.ts', '=> restoreResultFromFile(', '=> Array.of('),
  recover(
    'it goes with the votes',
    'node/operator/offline/forget-votes.ts',
    'restoreResultFromFile(ledgers, journal)',
    'Promise.resolve()'
  )
]
