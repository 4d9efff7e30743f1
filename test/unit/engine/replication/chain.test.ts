import { pino } from 'pino'
import { expect, it } from 'vitest'
import { Chain } from '../../../../src/engine/replication/driver/chain.ts'

function createChain() {
  const calls: string[] = []
  const note = (name: string) => () => new Promise(setImmediate).then(() => void calls.push(name))
  const chain = new Chain(
    { appendAll: note('stored') } as never,
    {} as never,
    {} as never,
    'self',
    pino({ level: 'silent' })
  )
  const ledger = { header: { seq: 1 }, config: null, inputs: [], users: [] }
  return { chain, calls, note, close: () => chain.append([{ ledger } as never], 0) }
}

it('a stored ledger passes the stages in order, whichever layer has registered first', async () => {
  const { chain, calls, note, close } = createChain()
  for (const stage of ['persist', 'answer', 'execute', 'dequeue', 'adopt', 'verify'] as const)
    chain.follow(stage, { ledgerClosed: note(stage) })
  chain.follow('verify', { ledgerClosed: () => void calls.push('verify too') })
  await close()
  expect(calls).toEqual(['stored', 'verify', 'verify too', 'adopt', 'dequeue', 'execute', 'answer', 'persist'])
})

it('a ledger that fails its verification is not executed', async () => {
  const { chain, calls, note, close } = createChain()
  chain.follow('execute', { ledgerClosed: note('execute') })
  chain.follow('verify', { ledgerClosed: () => Promise.reject(new Error('other validators')) })
  await expect(close()).rejects.toThrow('other validators')
  expect(calls).toEqual(['stored'])
})
