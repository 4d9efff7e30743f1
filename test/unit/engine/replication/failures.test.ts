import { expect, it } from 'vitest'
import { Failures } from '../../../../src/engine/replication/execution/failures.ts'
import { describeFailures } from '../../../../src/operator/diagnosis/program.ts'

it('immediately notices a contract that has never worked, with the reason of the last failure', () => {
  const failures = new Failures()
  expect(failures.streak).toBeNull()
  failures.failed(1, 'exit code 1')
  expect(failures.streak).toEqual({ count: 1, firstSeq: 1, lastSeq: 1, reason: 'exit code 1' })
  failures.failed(3, 'exit code 2')
  failures.failed(3, 'void')
  expect(failures.streak).toEqual({ count: 2, firstSeq: 1, lastSeq: 3, reason: 'void' })
  expect(describeFailures({ count: 2, firstSeq: 1, lastSeq: 3, reason: 'void' }, '/n/log')).toMatch(
    /2 executions in a row, for ledgers 1 to 3, failed \(void\).*\/n\/log\/contract.stderr.log/
  )
})

it('bears an input now and then that the contract does not', () => {
  const failures = new Failures()
  failures.worked()
  failures.failed(2, 'exit code 1')
  failures.failed(3, 'exit code 1')
  expect(failures.streak).toBeNull()
  failures.failed(4, 'exit code 1')
  expect(failures.streak).toMatchObject({ count: 3 })
  failures.worked()
  expect(failures.streak).toBeNull()
})
