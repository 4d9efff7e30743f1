import { expect, it, onTestFinished, vi } from 'vitest'
import {
  ProposalSource,
  type ProposalSourceOptions
} from '../../../../src/engine/replication/inputs/proposal-source.ts'

it.each([
  ['is still in no ledger', 1, 1],
  ['has reached a ledger', 0, 0]
])('a left-out validator forwards an input, and starts a ledger itself only if that %s', (_name, batches, ledgers) => {
  vi.useFakeTimers()
  onTestFinished(() => void vi.useRealTimers())
  const pending = { selectableInMs: 0, hasSelectable: true }
  const forwarder = {
    size: 0,
    inputsWaiting: () => {
      pending.hasSelectable = false
      forwarder.size = 1
    }
  }
  const driver = { mayVote: true, isLeftOut: true, inputsWaiting: vi.fn() }
  const parts = { users: { pending }, forwarding: { forwarder }, driver, signal: new AbortController().signal }
  new ProposalSource(parts as unknown as ProposalSourceOptions).offer()
  expect([forwarder.size, driver.inputsWaiting.mock.calls.length]).toEqual([1, 0])
  forwarder.size = batches
  vi.runAllTimers()
  expect(driver.inputsWaiting).toHaveBeenCalledTimes(ledgers)
})
