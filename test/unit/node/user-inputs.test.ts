import { pino } from 'pino'
import { expect, it } from 'vitest'
import type { NodeConfig } from '../../../src/config/index.js'
import type { ConsensusConfig, Ledger } from '../../../src/model/index.js'
import { ConfigDates } from '../../../src/node/driver/config-dates.js'
import { UserInputs } from '../../../src/node/inputs/user-inputs.js'
import type { UserNotice, UserServer } from '../../../src/users/index.js'

const SELF = 'aa'.repeat(32)
const USER = 'bb'.repeat(32)

it('inputs that are too large for a new config are dropped, but for those that it or a later ledger may have', () => {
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
  userInputs.server = {
    notify: (_user: string, notice: UserNotice) => told.push(notice),
    readOn: () => {}
  } as unknown as UserServer
  const proof = { expiryMs: 0, nonce: new Uint8Array(16), signature: new Uint8Array(64) }
  const take = (ordinal: number, bytes: number): string => {
    const verdict = userInputs.pending.add(
      { user: USER, proof, sessionId: 'dd'.repeat(32), ordinal },
      Buffer.alloc(bytes)
    )
    if (!verdict.taken) throw new Error(verdict.reason)
    return verdict.id
  }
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
