import { describe, expect, it } from 'vitest'
import {
  configHashOf,
  decodeConsensusConfig,
  decodeGenesis,
  encodeConsensusConfig,
  encodeGenesis
} from '../../../src/base/codec/index.ts'
import type { ConfigApproval, ConsensusConfig, ExecutionResult } from '../../../src/base/model/index.ts'
import { WIRE } from '../../../src/base/model/wire.ts'
import { wireNeededBy } from '../../../src/base/model/wire-needs.ts'
import { ORIGINAL_PROGRAM } from '../../../src/consensus/approvals.ts'
import { closeLedger } from '../../../src/consensus/close-ledger.ts'
import { buildRecovery } from '../../../src/storage/ledger/recovery.ts'
import { hashOf, makeConfig, makeProposal, RESULT, TIP, typesOf, Validator } from './helpers.ts'

const [OLD, NEW] = [hashOf('old program'), hashOf('new program')]
const FIRST: ConsensusConfig = { ...makeConfig(4), wireVersion: WIRE.trials }
const RUNNING = { ...FIRST, program: OLD }
const ON_TRIAL = { ...FIRST, program: NEW, fallback: OLD }
const DEPLOY: ConfigApproval = { kind: 'program', hash: NEW }
const INPUT = { user: hashOf('user'), id: hashOf('input') }

const RESULTS: Record<string, Partial<ExecutionResult>> = {
  o: {},
  f: { status: 'failed', stateRoot: TIP.stateRoot },
  x: { stateRoot: hashOf('x') },
  y: { stateRoot: hashOf('y') }
}

/** @param results a letter of `RESULTS` for each proposal of the candidate */
function close(config: ConsensusConfig, results: string, approvals: ConfigApproval[] = []) {
  const configHash = configHashOf(config)
  const proposals = [...results].map((letter, index) => {
    const result = { ...RESULT, ...RESULTS[letter], configHash }
    return { ...makeProposal(config.unl[index] as string, { result, inputs: [INPUT] }), approvals }
  })
  return closeLedger({ ...TIP, configHash }, proposals, config)
}

describe('the ledger that deploys a program', () => {
  it('names the program before it, and leaves all inputs to the next ledger', () => {
    expect(close(RUNNING, 'ooo', [DEPLOY])).toMatchObject({ config: ON_TRIAL, inputs: [] })
    expect(close(FIRST, 'ooo', [DEPLOY]).config).toEqual({ ...ON_TRIAL, fallback: ORIGINAL_PROGRAM })
    const back = close(RUNNING, 'ooo', [{ kind: 'program', hash: ORIGINAL_PROGRAM }])
    expect(back.config).toEqual({ ...FIRST, fallback: OLD })
  })

  it('begins its trial whatever became of the last execution', () => {
    expect(close(RUNNING, 'fff', [DEPLOY]).config).toEqual(ON_TRIAL)
  })

  it('begins no trial under an older wire version, also if it raises that version', () => {
    const ledger = close({ ...RUNNING, wireVersion: 6 }, 'ooo', [DEPLOY, { kind: 'wire', version: WIRE.trials }])
    expect(ledger.config).toEqual({ ...FIRST, program: NEW, strictAnswers: 1 })
    expect(ledger.inputs).toHaveLength(1)
    expect(wireNeededBy({ result: { ...RESULT, config: ON_TRIAL } })).toBe(WIRE.trials)
  })
})

describe('the ledger after a trial', () => {
  it.each(['oooo', 'ooof', 'foo', 'xoo', 'oxoo'])(
    'keeps the program with the results %s: one liar undoes nothing',
    (results) => {
      const ledger = close(ON_TRIAL, results)
      expect(ledger.config).toEqual({ ...FIRST, program: NEW })
      expect(ledger.inputs).toHaveLength(1)
    }
  )

  it.each(['ffff', 'off', 'oxy', 'ooff'])('goes back with the results %s, and keeps the state', (results) => {
    const ledger = close(ON_TRIAL, results)
    expect(ledger).toMatchObject({ header: { result: { stateRoot: TIP.stateRoot } }, inputs: [INPUT] })
    expect(ledger.config).toEqual(RUNNING)
    expect(close({ ...ON_TRIAL, fallback: ORIGINAL_PROGRAM }, results).config).toEqual(FIRST)
  })

  it('takes other changes, but no program, since the old approvals may still stand', () => {
    const slower: ConfigApproval = { kind: 'set', name: 'roundtimeMs', value: 2000 }
    expect(close(ON_TRIAL, 'fff', [slower, DEPLOY]).config).toEqual({ ...RUNNING, roundtimeMs: 2000 })
    const third: ConfigApproval = { kind: 'program', hash: hashOf('third program') }
    expect(close(ON_TRIAL, 'ooo', [third]).config).toEqual({ ...FIRST, program: NEW })
  })

  it('is the last that can go back, so no failing request undoes a deploy', () => {
    expect(close({ ...FIRST, program: NEW }, 'ffff').config).toBeNull()
  })

  it('is proposed as soon as the trial has run', () => {
    const executed = { type: 'executed' as const, seq: TIP.seq, result: RESULT }
    expect(typesOf(new Validator(4, { config: ON_TRIAL }).apply(executed))).toContain('propose')
    expect(typesOf(new Validator(4, { config: RUNNING }).apply(executed))).not.toContain('propose')
  })

  it.each([
    ['ok', NEW],
    ['failed', OLD]
  ] as const)('follows the same rule if it is a recovery that keeps the result %s', (status, program) => {
    const trial = close(RUNNING, 'ooo', [DEPLOY])
    const { ledger } = buildRecovery(trial, ON_TRIAL, { ...RESULT, status }, FIRST.unl)
    expect(ledger.config).toEqual({ ...FIRST, program, recoveredAt: ledger.header.seq })
  })
})

it('a trial survives the encoding of its config, and no genesis has one', () => {
  for (const config of [ON_TRIAL, { ...ON_TRIAL, fallback: ORIGINAL_PROGRAM }])
    expect(decodeConsensusConfig(encodeConsensusConfig(config))).toEqual(config)
  const genesis = encodeGenesis({ contractId: 'a', config: ON_TRIAL, stateRoot: TIP.stateRoot })
  expect(() => decodeGenesis(genesis)).toThrow(/on trial/)
})
