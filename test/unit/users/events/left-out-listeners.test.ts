import type { Logger } from 'pino'
import { expect, it, onTestFinished, vi } from 'vitest'
import type { Ledger, ProposalUser } from '../../../../src/base/model/index.ts'
import { LeftOutListeners } from '../../../../src/engine/replication/inputs/left-out-listeners.ts'
import { createPrototypeProtocol } from '../../../../src/users/index.ts'
import type { ProtocolLink } from '../../../../src/users/server/user-protocol.ts'
import { makeConfig } from '../../consensus/helpers.ts'

it('a user is told when the ledgers keep leaving them out, and when that is over', () => {
  vi.useFakeTimers()
  onTestFinished(() => void vi.useRealTimers())
  const connected = ['in', 'out', 'late'].map((key) => ({ key }) as ProposalUser)
  const [told, warn]: [string[], Logger['warn']] = [[], vi.fn()]
  const watch = new LeftOutListeners({
    users: { server: { listeners: () => connected, notify: (user, { notice }) => told.push(`${user} ${notice}`) } },
    chain: { agreed: { ...makeConfig(4), listeners: 8 } },
    log: { warn } as Logger
  })
  const close = (users: string[], senders: string[] = []): string[] => {
    watch.ledgerClosed({ header: { seq: 1 }, users, inputs: senders.map((user) => ({ user })) } as Ledger)
    vi.advanceTimersByTime(1000)
    return told.splice(0)
  }
  // Ledgers with room to spare lack users for other reasons.
  expect([close([]), close([]), close([]), close([])].flat()).toEqual([])
  expect([close(['in']), close(['in']), close(['in', 'late'])]).toEqual([[], [], []])
  expect([close(['in']), close(['in', 'late'])]).toEqual([['out not_listening'], []])
  expect(close(['in', 'late', 'out'], ['out'])).toEqual([])
  expect(close(['in', 'late', 'out'])).toEqual(['out listening'])
  expect(warn).toHaveBeenCalledExactlyOnceWith(expect.stringMatching(/leave out 1 connected user: .* at most 2 users/))
})

it("the prototype's clients, which would take that notice for an output, do not get it", () => {
  const link = { send: () => true } as unknown as ProtocolLink
  const session = createPrototypeProtocol().open(link)
  const sent = ['not_listening', 'listening', 'ledger_void'].map((notice) => session.sendNotice({ notice }))
  expect(sent).toEqual([false, false, true])
})
