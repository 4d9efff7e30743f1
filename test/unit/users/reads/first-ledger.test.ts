import { describe, expect, it } from 'vitest'
import { EMPTY_INPUTS_HASH } from '../../../../src/base/codec/index.ts'
import type { ConsensusConfig, LedgerHeader } from '../../../../src/base/model/index.ts'
import { FirstLedgers } from '../../../../src/users/reads/service/first-ledger.ts'

/** Each word is a ledger: its program, `+` if it has inputs, `?` if it is a trial, and `!` if its execution has failed. */
function chainOf(text: string) {
  const words = text.split(' ')
  const headers = words.map((word, seq) => {
    const result = { configHash: word.replace(/[+!]/g, ''), status: words[seq - 1]?.includes('!') ? 'failed' : 'ok' }
    return { seq, inputsHash: word.includes('+') ? 'inputs' : EMPTY_INPUTS_HASH, result } as LedgerHeader
  })
  const ledgers = new FirstLedgers({
    headerOf: async (seq) => headers[seq] ?? null,
    configOf: async ([program, trial]) => ({ program, ...(trial && { fallback: 'before' }) }) as ConsensusConfig
  })
  /** Asks about the state on which ledger `seq` builds. */
  return (seq = words.length - 1) => ledgers.find(seq - 1, words[seq]?.charAt(0))
}

describe("a program's first ledger", () => {
  it.each([
    ['a', 'done'],
    ['a a! a! a', 'done'],
    ['a a b', 'due'],
    ['a a b b', 'done'],
    ['a a+ b b', 'due'],
    ['a a+ b b b', 'done'],
    ['a a+ b+ b', 'done'],
    ['a a b! b', 'failed'],
    ['a a b+! b b', 'failed'],
    ['a a b! b b', 'done'],
    ['a a b b! b', 'done'],
    ['a a b b a', 'due'],
    ['a a b?', 'due'],
    ['a a+ b? b', 'done'],
    ['a a b?! a', 'done'],
    ['a a+ b?! a+ a', 'done'],
    ['a a b? b c?! b', 'done'],
    ['a a b! c?! b', 'failed']
  ])('after the ledgers %j is %s', async (text, expected) => {
    expect(await chainOf(text)()).toBe(expected)
    const stepwise = chainOf(text)
    for (const seq of text.split(' ').keys()) await stepwise(seq)
    expect(await stepwise()).toBe(expected)
  })

  it('stays failed beyond the ledgers that one search covers', async () => {
    const find = chainOf(`a a ${'b! '.repeat(400)}b`)
    expect([await find(200), await find()]).toEqual(['failed', 'failed'])
  })
})
