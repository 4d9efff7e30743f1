import { expect, it } from 'vitest'
import { Failures } from '../../../src/engine/replication/execution/failures.ts'
import { summarize } from '../../../src/operator/admin-api/conditions.ts'
import { excuseBadInputs } from '../../../src/operator/diagnosis/causes.ts'
import { raise, toConditions } from '../../../src/operator/diagnosis/check.ts'

function judge({ hasWorked = true, idleSeq = 0, differedSeq = 1, isConfirmed = false }) {
  const failures = new Failures()
  if (hasWorked) failures.worked()
  for (const seq of [5, 6, 7]) failures.failed(seq, 'exit code 1', seq !== idleSeq)
  const checks = [raise('contract-fails', 'crashed'), ...(isConfirmed ? [raise('requests-fail', 'for all')] : [])]
  return toConditions(excuseBadInputs(checks, failures.onInputsSince, differedSeq))
}

it("a stranger's three crashes are a note, which the verdict mentions", () => {
  const conditions = judge({})
  expect(conditions).toMatchObject([{ severity: 'note', breaks: [], unready: false }])
  expect(summarize(conditions)).toContain('one user may be the cause')
})

it.each([{ hasWorked: false }, { idleSeq: 6 }, { differedSeq: 5 }, { isConfirmed: true }])(
  'with %j, they are a problem',
  (scene) => {
    expect(judge(scene)[0]).toMatchObject({ code: 'contract-fails', severity: 'problem' })
  }
)
