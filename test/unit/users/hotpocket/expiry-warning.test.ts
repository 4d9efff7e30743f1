import { pino } from 'pino'
import { expect, it } from 'vitest'
import type { ConsensusConfig } from '../../../../src/base/model/index.ts'
import { watchExpiries } from '../../../../src/users/hotpocket/service/expiry-warning.ts'

it('an expired input is blamed on the ledger rate once, and only where ledgers may be quick', () => {
  const lines: string[] = []
  const see = watchExpiries(pino({}, { write: (line) => void lines.push(line) }))
  const configWith = (minRoundtimeMs: number) => ({ minRoundtimeMs, roundtimeMs: 2000 }) as ConsensusConfig
  const expired = { status: 'rejected', reason: 'max_ledger_expired' } as const
  see(expired, configWith(2000))
  see({ status: 'rejected', reason: 'bad_sig' }, configWith(0))
  expect(lines).toEqual([])
  see(expired, configWith(0))
  see(expired, configWith(0))
  expect(lines).toEqual([expect.stringContaining('minroundtime 2000')])
})
