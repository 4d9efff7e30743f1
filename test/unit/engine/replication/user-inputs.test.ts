import { pino } from 'pino'
import { expect, it } from 'vitest'
import type { ConsensusConfig, Ledger } from '../../../../src/base/model/index.ts'
import type { NodeConfig } from '../../../../src/config/index.ts'
import type { UserLayer } from '../../../../src/engine/api/engine.ts'
import { UserInputs } from '../../../../src/engine/replication/inputs/user-inputs.ts'
import { ConfigDates } from '../../../../src/storage/ledger/config-dates.ts'
import type { UserNotice } from '../../../../src/users/index.ts'

const SELF = 'aa'.repeat(32)
const USER = 'bb'.repeat(32)

function start() {
  const agreed = { unl: [SELF], ledgerInputBytes: 1000 } as ConsensusConfig
  const chain = { agreed, dates: new ConfigDates(agreed) }
  const userInputs = new UserInputs({
    tip: { seq: 0, timeMs: 0, nonces: new Map() },
    config: { keys: { publicKey: SELF }, users: { limits: { messageBytes: 1000 } } } as NodeConfig,
    networkId: 'cc'.repeat(32),
    log: pino({ level: 'silent' }),
    chain
  })
  const told: UserNotice[] = []
  const server = {
    notify: (_user: string, notice: UserNotice) => told.push(notice),
    readOn: () => {}
  }
  userInputs.layer = { connections: () => server } as unknown as UserLayer
  const proof = { expiryMs: 0, nonce: new Uint8Array(16), signature: new Uint8Array(64) }
  const take = (ordinal: number, bytes: number): string => {
    const verdict = userInputs.pending.add(
      { user: USER, proof, sessionId: 'dd'.repeat(32), ordinal },
      Buffer.alloc(bytes)
    )
    if (!verdict.taken) throw new Error(verdict.reason)
    return verdict.id
  }
  return { chain, userInputs, told, take }
}

it('inputs that are too large for a new config are dropped, but for those that it or a later ledger may have', () => {
  const { chain, userInputs, told, take } = start()
  const [closed, large, small, onItsWay] = [take(0, 900), take(1, 900), take(2, 100), take(3, 800)]
  userInputs.pending.hold([onItsWay])
  chain.agreed = { ...chain.agreed, ledgerInputBytes: 500 }
  userInputs.ledgerClosed(
    { header: { seq: 1 }, inputs: [{ user: USER, id: closed }], config: chain.agreed } as unknown as Ledger,
    0
  )
  expect(told).toMatchObject([{ notice: 'input_dropped', id: large, bytes: 900 }])
  expect(userInputs.pending.size).toBe(2)
  userInputs.pending.release([onItsWay])
  expect(told[1]).toMatchObject({ notice: 'input_dropped', id: onItsWay, bytes: 800 })
  expect(userInputs.pending.size).toBe(1)
  expect(userInputs.pending.has(small)).toBe(true)
})

it('a node owes an answer until the ledger that runs the input again is answered', () => {
  const { userInputs, take } = start()
  const [own, foreign] = [take(0, 10), 'ee'.repeat(32)].map((id) => ({ user: USER, id }))
  const owesAfter = (seq: number, inputs: unknown[], ...groups: unknown[]): boolean[] => {
    const retry = groups.length === 0 ? undefined : { groups: groups.map((input) => ({ inputs: [input], count: 1 })) }
    const header = { seq, retry: retry && { runs: true } }
    userInputs.ledgerClosed({ header, inputs, retry, config: null } as unknown as Ledger, 0)
    userInputs.answered(seq - 1)
    const whileRunning = userInputs.owesAnswers
    if (seq > 1) userInputs.answered(seq)
    return [whileRunning, userInputs.owesAnswers]
  }
  expect(owesAfter(1, [own, foreign])).toEqual([true, true])
  expect(owesAfter(2, [], foreign, own)).toEqual([true, true])
  expect(owesAfter(3, [], own, foreign)).toEqual([true, false])
  expect(owesAfter(4, [], foreign)).toEqual([false, false])
})
