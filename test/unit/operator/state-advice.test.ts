import { expect, it } from 'vitest'
import { examineState } from '../../../src/operator/diagnosis/state.ts'
import { FILE_SYSTEM_ADVICE, StateError } from '../../../src/storage/state/index.ts'

it('blames a changed copy on another writer, unless the file system has failed its trials', () => {
  const copyFailure = new StateError('not-kept', '"app.log" is not what was copied')
  const status = { diverged: 'it differs', isValidator: true, stateRepair: { copy: null, copyFailure } }
  const examine = (shortcomings: string | null) =>
    examineState({ engine: { status }, chain: {}, state: { isIntact: true, shortcomings } } as never)
  expect(examine(null)).toMatchObject({
    found: expect.stringContaining('app.log'),
    advice: expect.stringMatching(/^stop the program that writes to that file in state/)
  })
  expect(examine('it cannot hold symlinks').advice).toBe(FILE_SYSTEM_ADVICE)
})
