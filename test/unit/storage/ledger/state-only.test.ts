import { expect, test } from 'vitest'
import { EMPTY_OUTPUTS_ROOT, genesisLedger } from '../../../../src/base/codec/index.ts'
import type { ConsensusConfig } from '../../../../src/base/model/index.ts'
import { WIRE } from '../../../../src/base/model/wire.ts'
import { checkClosedLedger } from '../../../../src/storage/ledger/check.ts'
import { certify, GENESIS, makeLedger } from './chain.ts'

const SEPARATE = { interface: 'hotpocket', wireVersion: WIRE.separateOutputs } as const

function findProblem(change: Partial<ConsensusConfig>, outputsRoot = EMPTY_OUTPUTS_ROOT): string | null {
  const config = { ...GENESIS.config, ...change }
  const zero = genesisLedger({ ...GENESIS, config })
  const ledger = makeLedger(zero, { result: { status: 'state-only', outputsRoot } })
  return checkClosedLedger(ledger, certify(ledger), zero, config)
}

test('a ledger may agree on a state alone only under hotpocket, from its wire version on', () => {
  expect(findProblem(SEPARATE)).toBeNull()
  expect(findProblem({ wireVersion: WIRE.separateOutputs })).toMatch(/its config does not allow/)
  expect(findProblem({ ...SEPARATE, wireVersion: WIRE.separateOutputs - 1 })).toMatch(/its config does not allow/)
})

test('such a ledger names no outputs', () => {
  expect(findProblem(SEPARATE, '01'.repeat(32))).toMatch(/drops the outputs, and names some/)
})
