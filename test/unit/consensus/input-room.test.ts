import { describe, expect, it } from 'vitest'
import { LIMITS } from '../../../src/base/codec/limits.ts'
import type { ConsensusConfig, LedgerInput } from '../../../src/base/model/index.ts'
import { WIRE } from '../../../src/base/model/wire.ts'
import { type InputRoom, roomBeside } from '../../../src/consensus/input-room.ts'
import { makeConfig } from './helpers.ts'

const MIB = 1024 * 1024
const CONFIG: ConsensusConfig = { ...makeConfig(4), ledgerInputBytes: 8 * MIB, wireVersion: WIRE.retries }

/** Inputs that use up all three kinds of room. Only their sizes are real. */
function fill({ bytes, inputs, users }: InputRoom, name: number): LedgerInput[] {
  return Array.from({ length: users }, (_, index) => ({
    kind: 'batch',
    user: `${name} ${index}`,
    content: { length: index === 0 ? bytes : 0 },
    batch: { requests: index === 0 ? inputs - users + 1 : 1 }
  })) as LedgerInput[]
}

describe('the room for new inputs', () => {
  it('outlasts seven groups that each took all they could, in whatever order groups end', () => {
    for (const stride of [1, 2, 3, 5]) {
      const groups: LedgerInput[][] = []
      for (let step = 0; step < 40; step++) {
        const room = roomBeside(groups.flat(), CONFIG)
        expect(room.bytes).toBeGreaterThanOrEqual(MIB)
        expect(room.inputs).toBeGreaterThanOrEqual(1024)
        expect(room.users).toBeGreaterThanOrEqual(64)
        groups.push(fill(room, step))
        expect(groups.flat().length).toBeLessThanOrEqual(LIMITS.usersPerLedger)
        if (groups.length === 8) groups.splice((step * stride) % 8, 1 + (step % stride))
      }
    }
  })

  it('never exceeds what a ledger can hold', () => {
    const config = { ...CONFIG, ledgerInputBytes: LIMITS.inputBytesPerLedger }
    expect(roomBeside(fill(roomBeside([], config), 0), config).bytes).toBe(0)
  })

  it('is the whole ledger where nothing is ever carried', () => {
    const whole = { bytes: 8 * MIB, inputs: LIMITS.inputsPerLedger, users: LIMITS.usersPerLedger }
    expect(roomBeside([], { ...CONFIG, wireVersion: WIRE.retries - 1 })).toEqual(whole)
    expect(roomBeside([], { ...CONFIG, interface: 'hotpocket' })).toEqual(whole)
  })
})
