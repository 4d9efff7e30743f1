import * as fc from 'fast-check'
import { describe, expect, test } from 'vitest'
import { configHashOf, EMPTY_OUTPUTS_ROOT } from '../../../src/base/codec/ledger.ts'
import type { ConfigApproval, ConsensusConfig, ExecutionResult } from '../../../src/base/model/index.ts'
import { WIRE } from '../../../src/base/model/wire.ts'
import { certaintyNeeded } from '../../../src/consensus/certainty.ts'
import { closeLedger, nextTip } from '../../../src/consensus/close-ledger.ts'
import { quorumOf, safeFaults } from '../../../src/consensus/quorum.ts'
import { hashOf, makeConfig, makeProposal, RESULT, TIP } from './helpers.ts'

function hotPocket(n: number, threshold = 67, wireVersion: number = WIRE.separateOutputs): ConsensusConfig {
  return { ...makeConfig(n, threshold), interface: 'hotpocket', wireVersion }
}

/** The first validators of the UNL propose these results. */
function close(config: ConsensusConfig, results: ExecutionResult[], tip = TIP, approvals: ConfigApproval[] = []) {
  const proposals = results.map((result, index) => ({
    ...makeProposal(config.unl[index]!, { result, tip }),
    approvals
  }))
  return closeLedger(tip, proposals, config)
}

const answering = (text: string, result = RESULT): ExecutionResult => ({ ...result, outputsRoot: hashOf(text) })
const asking = (config: ConsensusConfig): ExecutionResult => ({ ...RESULT, config, configHash: configHashOf(config) })
const each = (count: number, result = RESULT) => Array.from({ length: count }, (_, at) => answering(`${at}`, result))
const OTHER_STATE: ExecutionResult = { ...RESULT, stateRoot: hashOf('other state') }

describe('outputs that differ between the nodes', () => {
  test('are dropped, and the state is kept', () => {
    const { header } = close(hotPocket(4), [...each(3), OTHER_STATE])
    expect(header.result).toEqual({ ...RESULT, status: 'state-only', outputsRoot: EMPTY_OUTPUTS_ROOT })
    expect(header.support).toBe(3)
  })

  test('do not cost the change of patch.cfg', () => {
    const asked = { ...hotPocket(4), patch: '{"version":"2"}' }
    expect(close(hotPocket(4), each(4, asking(asked))).config).toEqual(asked)
  })

  test.each([
    ['under fdlist', { ...makeConfig(4), wireVersion: WIRE.separateOutputs }],
    ['before their wire version', hotPocket(4, 67, WIRE.separateOutputs - 1)]
  ])('void the execution %s', (_, config) => {
    const { header } = close(config, each(4))
    expect(header).toMatchObject({ result: { status: 'void', stateRoot: TIP.stateRoot }, support: 1 })
  })

  test('void the execution in the ledger that raises the wire, and no longer in the next', () => {
    const approvals: ConfigApproval[] = [{ kind: 'wire', version: WIRE.separateOutputs }]
    const raising = close(hotPocket(4, 67, WIRE.separateOutputs - 1), each(4), TIP, approvals)
    expect(raising.header.result.status).toBe('void')
    expect(close(raising.config!, each(4), nextTip(TIP, raising)).header.result.status).toBe('state-only')
  })

  test('void the execution if the states or the requested configs differ too', () => {
    const config = hotPocket(4)
    const asked = asking({ ...config, patch: '{}' })
    for (const other of [OTHER_STATE, asked]) {
      const ledger = close(config, [...each(2), ...each(2, other)])
      expect(ledger).toMatchObject({ header: { result: { status: 'void' }, support: 1 }, config: null })
    }
  })

  test('make no agreed state of failed executions', () => {
    const failed: ExecutionResult = { ...RESULT, status: 'failed', stateRoot: TIP.stateRoot }
    expect(close(hotPocket(4), each(4, failed)).header.result.status).toBe('void')
  })
})

describe('liars', () => {
  /** A UNL and a candidate of any allowed size. */
  const networks = fc
    .record({ n: fc.integer({ min: 1, max: 13 }), threshold: fc.integer({ min: 67, max: 100 }), extra: fc.nat() })
    .map(({ n, threshold, extra }) => {
      const q = quorumOf(n, threshold)
      return { config: hotPocket(n, threshold), n, q, c: q + (extra % (n - q + 1)) }
    })
  const truth = answering('truth')

  test('within the safety bound forge neither a state nor a config, although no honest results are alike', async () => {
    await fc.assert(
      fc.property(networks, fc.boolean(), ({ config, n, q, c }, forgesConfig) => {
        const lie = forgesConfig ? asking({ ...config, unl: config.unl.slice(0, 1), patch: '{}' }) : OTHER_STATE
        const liars = safeFaults(n, q)
        const ledger = close(config, [...each(liars, lie), ...each(c - liars)])
        expect([RESULT.stateRoot, TIP.stateRoot]).toContain(ledger.header.result.stateRoot)
        expect(ledger.config).toBeNull()
      })
    )
  })

  test('within the liveness bound drop neither true outputs nor the state under differing outputs', async () => {
    await fc.assert(
      fc.property(networks, ({ config, n, q, c }) => {
        const honest = c - (n - q)
        expect(close(config, [...each(n - q), ...Array(honest).fill(truth)]).header.result).toEqual(truth)
        const { result } = close(config, [...each(n - q, OTHER_STATE), ...each(honest)]).header
        expect(result.stateRoot).toBe(RESULT.stateRoot)
      })
    )
  })

  test.each([4, 7, 10])('among %i cannot drop outputs that were certain', (n) => {
    const config = hotPocket(n)
    const q = quorumOf(n, 67)
    const others = n - certaintyNeeded(config) + safeFaults(n, q)
    expect(close(config, [...each(others), ...Array(q - others).fill(truth)]).header.result).toEqual(truth)
  })
})

describe('patch.cfg needs only the support of a result', () => {
  const config = hotPocket(4)
  const asked = asking({ ...config, unl: config.unl.slice(0, 2) })

  test('so two validators of four change the UNL in a ledger of three proposals', () => {
    expect(close(config, [asked, asked, RESULT]).config?.unl).toEqual(config.unl.slice(0, 2))
    expect(close(config, [...each(2, asked), RESULT]).config?.unl).toEqual(config.unl.slice(0, 2))
  })

  test('but not in a ledger of four, and one validator never does', () => {
    expect(close(config, [asked, asked, RESULT, RESULT]).config).toBeNull()
    expect(close(config, [asked, RESULT, OTHER_STATE]).config).toBeNull()
  })
})
