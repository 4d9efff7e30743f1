import { describe, expect, test } from 'vitest'
import type { Candidate, ConsensusConfig, Ledger, VoteSet } from '../../../src/base/model/index.ts'
import { closeLedger, tipOf } from '../../../src/consensus/close-ledger.ts'
import type { ConsensusEffect, Lock } from '../../../src/consensus/events.ts'
import { hashOf, makeConfig, makeProposal, makeUnl, RESULT, TIP, typesOf, Validator } from './helpers.ts'

function voteSetOf(validator: Validator, indices: number[], ledger: Ledger, round: number): VoteSet {
  const signatures = indices.map((index) => ({ validator: validator.unl[index]!, signature: new Uint8Array(64) }))
  return { seq: 7, round, hash: ledger.hash, signatures }
}

function candidateOf(validator: Validator, round: number, ledger: Ledger, prevotes: VoteSet | null = null): Candidate {
  const coordinator = validator.unl[(7 + round) % validator.unl.length]!
  const { proposals } = ledger.header
  return { validator: coordinator, seq: 7, round, hash: ledger.hash, proposals, prevotes }
}

function closed(effects: ConsensusEffect[]): Extract<ConsensusEffect, { type: 'close' }> | undefined {
  return effects.find((effect) => effect.type === 'close')
}

/** Locks validator 0 on the ledger of proposals 0, 1, 2 in round 0 and brings it to round 1, unclosed. */
function lockAndMoveOn(): { validator: Validator; locked: Ledger; other: Ledger } {
  const validator = new Validator()
  validator.propose(0, 1, 2)
  validator.timer('propose')
  const locked = validator.ledgerOf(0, 1, 2)
  validator.vote([0, 1, 2], 'prevote', locked)
  expect(validator.votes()).toEqual([`0 prevote ${locked.hash}`, `0 precommit ${locked.hash}`])
  validator.propose(3)
  validator.vote([0], 'precommit', locked)
  validator.vote([1, 3], 'precommit', null)
  validator.timer('precommit')
  expect(validator.core.round).toBe(1)
  return { validator, locked, other: validator.ledgerOf(0, 1, 2, 3) }
}

describe('the common case', () => {
  test('validators that keep no pledges close a ledger in three message delays, without a timer', () => {
    const unl = makeUnl(4)
    const validators = unl.map((self) => new Validator(4, { self, wireOf: () => 4 }))
    let effects: ConsensusEffect[] = []
    for (const validator of validators)
      effects = validator.apply({ type: 'executed', seq: 6, result: RESULT }, { type: 'inputs-waiting' })
    expect(typesOf(effects)).toContain('propose')
    for (const validator of validators) validator.propose(0, 1, 2, 3)
    const ledger = validators[0]!.ledgerOf(0, 1, 2, 3)
    for (const validator of validators) {
      expect(validator.votes()).toEqual([`0 prevote ${ledger.hash}`])
      validator.vote([0, 1, 2, 3], 'prevote', ledger)
      expect(validator.votes()).toEqual([`0 prevote ${ledger.hash}`, `0 precommit ${ledger.hash}`])
      const close = closed(validator.vote([3, 1, 2], 'precommit', ledger))
      expect(close?.ledger).toEqual(ledger)
      expect(close?.certificate.signatures.map((signature) => signature.validator)).toEqual(unl.slice(1))
      expect(validator.core.tip).toEqual(tipOf(ledger))
    }
  })

  test('an abstaining validator is waited for once, until it is heard again', () => {
    const validator = new Validator()
    validator.propose(0, 1, 2)
    expect(validator.votes()).toEqual([])
    validator.timer('propose')
    const ledger = validator.ledgerOf(0, 1, 2)
    validator.vote([0, 1, 2], 'prevote', ledger)
    validator.vote([0, 1, 2], 'precommit', ledger)
    const tip = tipOf(ledger)
    const next = validator.unl.map((key) => makeProposal(key, { tip }))
    const effects = validator.apply(...next.slice(0, 3).map((proposal) => ({ type: 'proposal' as const, proposal })))
    expect(typesOf(effects)).toContain('vote')
  })

  test('an idle network waits for its round time, a proposal of anyone ends the wait', () => {
    const validator = new Validator()
    expect(typesOf(validator.apply({ type: 'executed', seq: 6, result: RESULT }))).not.toContain('propose')
    expect(typesOf(validator.propose(2))).toContain('propose')
    const other = new Validator()
    other.apply({ type: 'executed', seq: 6, result: RESULT })
    expect(typesOf(other.timer('idle-pace'))).toContain('propose')
  })

  test('votes do not wait for the own execution', () => {
    const validator = new Validator()
    validator.propose(1, 2, 3)
    const ledger = validator.ledgerOf(1, 2, 3)
    validator.timer('propose')
    validator.vote([0, 1, 2], 'prevote', ledger)
    expect(closed(validator.vote([0, 1, 2], 'precommit', ledger))).toBeDefined()
  })
})

describe('traps', () => {
  test('a vote, proposal or candidate of anyone outside the UNL counts for nothing', () => {
    const validator = new Validator()
    const stranger = hashOf('stranger')
    validator.apply({ type: 'proposal', proposal: makeProposal(stranger) })
    validator.propose(0, 1, 2, 3)
    const ledger = validator.ledgerOf(0, 1, 2, 3)
    validator.vote([0, 1], 'prevote', ledger)
    validator.apply({ type: 'vote', vote: { ...validator.makeVote(2, 'prevote', ledger), validator: stranger } })
    expect(validator.votes()).toEqual([`0 prevote ${ledger.hash}`])
    validator.vote([1, 2], 'precommit', ledger)
    const effects = validator.apply({
      type: 'vote',
      vote: { ...validator.makeVote(2, 'precommit', ledger), validator: stranger }
    })
    expect(closed(effects)).toBeUndefined()
  })

  test('one validator is counted once, whatever it says the second time', () => {
    const validator = new Validator()
    validator.propose(0, 1, 2, 3)
    const ledger = validator.ledgerOf(0, 1, 2, 3)
    validator.vote([0, 1, 1, 1], 'prevote', ledger)
    expect(validator.votes()).toEqual([`0 prevote ${ledger.hash}`])
    expect(closed(validator.vote([1, 2, 2, 1], 'precommit', ledger))).toBeUndefined()
    validator.vote([3], 'precommit', null)
    expect(closed(validator.vote([3], 'precommit', ledger))).toBeUndefined()
  })

  test('no precommit without the content: it is fetched first', () => {
    const validator = new Validator()
    validator.propose(0, 1)
    const ledger = validator.ledgerOf(0, 1, 2)
    const effects = validator.vote([1, 2, 3], 'prevote', ledger)
    expect(validator.votes()).toEqual([])
    const fetch = effects.find((effect) => effect.type === 'fetch')
    expect(fetch).toMatchObject({ seq: 7, proposals: [validator.proposals[2]!.hash] })
    validator.propose(2)
    validator.vote([0], 'prevote', ledger)
    expect(validator.votes()).toEqual([`0 prevote ${ledger.hash}`, `0 precommit ${ledger.hash}`])
  })

  test('a hash whose named proposals give another ledger is never voted for', () => {
    const validator = new Validator()
    validator.propose(0, 1, 2)
    const lie = { ...validator.ledgerOf(0, 1, 2), hash: hashOf('lie') }
    validator.timer('propose')
    validator.vote([1, 2, 3], 'prevote', lie)
    validator.timer('prevote')
    expect(validator.votes()).not.toContain(`0 precommit ${lie.hash}`)
    expect(closed(validator.vote([1, 2, 3], 'precommit', lie))).toBeUndefined()
  })

  test('a lock holds against another candidate and gives way to later prevotes of a quorum only', () => {
    const refused = lockAndMoveOn()
    refused.validator.apply({ type: 'candidate', candidate: candidateOf(refused.validator, 1, refused.other) })
    expect(refused.validator.votes().at(-1)).toBe('1 prevote null')

    const same = lockAndMoveOn()
    same.validator.apply({ type: 'candidate', candidate: candidateOf(same.validator, 1, same.locked) })
    expect(same.validator.votes().at(-1)).toBe(`1 prevote ${same.locked.hash}`)

    const unlocked = lockAndMoveOn()
    const prevotes = voteSetOf(unlocked.validator, [1, 2, 3], unlocked.other, 0)
    unlocked.validator.apply({
      type: 'candidate',
      candidate: candidateOf(unlocked.validator, 1, unlocked.other, prevotes)
    })
    expect(unlocked.validator.votes().at(-1)).toBe(`1 prevote ${unlocked.other.hash}`)
  })

  test.each([
    { name: 'too few', indices: [2, 3], round: 0 },
    { name: 'one validator thrice', indices: [3, 3, 3], round: 0 },
    { name: 'one validator twice beside others', indices: [1, 2, 3, 3], round: 0 },
    { name: 'of the same round', indices: [1, 2, 3], round: 1 }
  ])('prevotes of a candidate that prove nothing ($name) do not unlock', ({ indices, round }) => {
    const { validator, other } = lockAndMoveOn()
    const prevotes = voteSetOf(validator, indices, other, round)
    validator.apply({ type: 'candidate', candidate: candidateOf(validator, 1, other, prevotes) })
    expect(validator.votes()).not.toContain(`1 prevote ${other.hash}`)
    const foreign = { ...voteSetOf(validator, [1, 2, 3], other, 0), hash: hashOf('foreign') }
    validator.apply({ type: 'candidate', candidate: candidateOf(validator, 1, other, foreign) })
    const stranger = { validator: hashOf('stranger'), signature: new Uint8Array(64) }
    const strange = voteSetOf(validator, [2, 3], other, 0)
    strange.signatures.push(stranger)
    validator.apply({ type: 'candidate', candidate: candidateOf(validator, 1, other, strange) })
    expect(validator.votes()).not.toContain(`1 prevote ${other.hash}`)
  })

  test('only the coordinator of the round puts candidates to the vote', () => {
    const validator = new Validator()
    validator.propose(0, 1, 2, 3)
    validator.vote([0, 1, 2], 'precommit', null)
    expect(validator.core.round).toBe(1)
    const candidate = candidateOf(validator, 1, validator.ledgerOf(1, 2, 3))
    validator.apply({ type: 'candidate', candidate: { ...candidate, validator: validator.unl[3]! } })
    expect(validator.votes().some((vote) => vote.startsWith('1 prevote'))).toBe(false)
  })

  test('precommits of different rounds do not add up', () => {
    const { validator, locked } = lockAndMoveOn()
    validator.vote([2], 'precommit', locked, 0)
    expect(closed(validator.vote([3, 1], 'precommit', locked, 1))).toBeUndefined()
    expect(closed(validator.vote([2], 'precommit', locked, 1))?.certificate.round).toBe(1)
  })

  test('precommits of an earlier round still close', () => {
    const { validator, locked } = lockAndMoveOn()
    validator.vote([1], 'precommit', locked, 2)
    const late = new Validator()
    late.propose(0, 1, 2, 3)
    late.vote([0, 1, 2, 3], 'prevote', locked)
    late.vote([1, 2], 'precommit', locked)
    late.vote([1, 2], 'prevote', null, 1)
    expect(late.core.round).toBe(1)
    expect(closed(late.vote([3], 'precommit', locked))?.certificate.round).toBe(0)
  })

  test('two proposals of one validator: both are left out, and the pair is evidence', () => {
    const validator = new Validator()
    validator.propose(0, 1, 2)
    const second = makeProposal(validator.unl[3]!, { salt: 'second' })
    validator.propose(3)
    const effects = validator.apply({ type: 'proposal', proposal: second })
    expect(effects.filter(({ type }) => type === 'evidence')).toEqual([
      { type: 'evidence', first: validator.proposals[3], second }
    ])
    const early = new Validator(7)
    early.propose(6)
    early.apply({ type: 'proposal', proposal: makeProposal(early.unl[6]!, { salt: 'second' }) })
    early.propose(0, 1, 2, 3, 4, 5)
    expect(early.votes()).toEqual([`0 prevote ${early.ledgerOf(0, 1, 2, 3, 4, 5).hash}`])
  })

  test('a contradicting proposal is taken after all when a candidate names it', () => {
    const validator = new Validator()
    const second = makeProposal(validator.unl[3]!, { salt: 'second' })
    validator.propose(0, 1, 3)
    validator.apply({ type: 'proposal', proposal: second })
    validator.vote([1, 2, 3], 'precommit', null)
    const list = [validator.proposals[0]!, validator.proposals[1]!, second]
    const ledger = closeLedger(TIP, list, validator.config)
    const effects = validator.apply({ type: 'candidate', candidate: candidateOf(validator, 1, ledger) })
    expect(effects.find(({ type }) => type === 'fetch')).toMatchObject({ proposals: [second.hash] })
    validator.apply({ type: 'proposal', proposal: second })
    expect(validator.votes().at(-1)).toBe(`1 prevote ${ledger.hash}`)
  })

  test('who can make no ledger without a validator that contradicted itself does not wait for ever', () => {
    const validator = new Validator(3)
    const second = makeProposal(validator.unl[1]!, { salt: 'second' })
    validator.propose(1)
    validator.apply({ type: 'proposal', proposal: second })
    expect(typesOf(validator.propose(0, 2))).toContain('timer')
    // The others know of the second one alone.
    const ledger = closeLedger(TIP, [validator.proposals[0]!, second, validator.proposals[2]!], validator.config)
    validator.vote([1, 2], 'prevote', ledger)
    expect(validator.votes()).toEqual([])
    validator.timer('propose')
    expect(validator.votes()).toEqual(['0 prevote null'])
    validator.vote([0, 1, 2], 'precommit', null)
    validator.apply({ type: 'candidate', candidate: candidateOf(validator, 1, ledger) })
    validator.apply({ type: 'proposal', proposal: second })
    expect(validator.votes().at(-1)).toBe(`1 prevote ${ledger.hash}`)
  })

  test('a coordinator names one proposal of a validator that made two, where no ledger could be made without it', () => {
    const makers = (n: number): (string | undefined)[] => {
      const validator = new Validator(n)
      validator.propose(1)
      validator.apply({ type: 'proposal', proposal: makeProposal(validator.unl[1]!, { salt: 'second' }) })
      validator.propose(...validator.unl.keys())
      for (let round = 0; validator.unl[(7 + round) % n] !== validator.unl[0] || round === 0; round++) {
        validator.vote([...validator.unl.keys()], 'prevote', null, round)
        validator.vote([...validator.unl.keys()], 'precommit', null, round)
      }
      validator.timer('nominations', validator.core.round)
      const candidate = validator.effects.find((effect) => effect.type === 'candidate')
      const named = new Set(candidate?.proposals)
      return validator.proposals.filter(({ hash }) => named.has(hash)).map((proposal) => proposal.validator)
    }
    expect(makers(3)).toEqual(makeUnl(3))
    expect(makers(4)).toEqual(makeUnl(4).filter((_, index) => index !== 1))
  })

  test('a validator without its journal votes where no ledger could be closed without it, and nowhere else', () => {
    const [four, three] = [makeConfig(4), makeConfig(3)]
    const change = (config: ConsensusConfig, next: ConsensusConfig): Validator => {
      const validator = new Validator(0, { config, abstention: { cause: 'journal-lost', untilMs: 60_000 } })
      const ledger = { ...validator.ledgerOf(0, 1, 2), config: next }
      validator.apply({ type: 'certified', ledger, certificate: voteSetOf(validator, [0, 1, 2], ledger, 0) })
      return validator
    }
    const self = four.unl[0]!
    three.unl = four.unl.slice(0, 3)
    expect(
      new Validator(0, { config: three, self, abstention: { cause: 'journal-lost', untilMs: 60_000 } }).core.abstention
    ).toBeNull()
    expect(change(four, three).core.abstention).toBeNull()
    expect(change(three, four).core.abstention).not.toBeNull()
  })

  test('one that is alone in the UNL does not: others may have joined it since, and closed other ledgers', () => {
    const config = makeConfig(1)
    expect(
      new Validator(0, { config, abstention: { cause: 'journal-lost', untilMs: 60_000 } }).core.abstention
    ).not.toBeNull()
    expect(
      new Validator(0, { config, abstention: { cause: 'history-incomplete', mayVoteFrom: 8 } }).core.abstention
    ).toBeNull()
  })

  test('nor where it lacks ledgers that it has closed, until it is alone no more', () => {
    const [one, two] = [makeConfig(1), makeConfig(2)]
    one.unl = two.unl.slice(0, 1)
    const change = (config: ConsensusConfig, next: ConsensusConfig): Validator => {
      const validator = new Validator(0, { config, abstention: { cause: 'ledgers-lost', mayVoteFrom: 9 } })
      const members = config.unl.map((_, index) => index)
      const ledger = { ...validator.ledgerOf(...members), config: next }
      validator.apply({ type: 'certified', ledger, certificate: voteSetOf(validator, members, ledger, 0) })
      return validator
    }
    expect(change(one, one).core.abstention).not.toBeNull()
    expect(change(one, two).core.abstention).toBeNull()
    expect(change(two, one).core.abstention).not.toBeNull()
  })

  test('so does one that lacks ledgers: the network stood still for good', () => {
    const journaled = { seq: 7, proposal: null, votes: [], lock: null }
    expect(
      new Validator(4, { journaled, abstention: { cause: 'history-incomplete', mayVoteFrom: 8 } }).core.abstention
    ).not.toBeNull()
    expect(
      new Validator(3, { journaled, abstention: { cause: 'history-incomplete', mayVoteFrom: 8 } }).core.abstention
    ).toBeNull()
  })

  test('nobody is dragged along so far that no rounds are left in which to close the ledger', () => {
    const validator = new Validator(5)
    validator.propose(0, 1, 2, 3)
    const last = 2 ** 31
    validator.vote([3, 4], 'prevote', null, last)
    validator.vote([3, 4], 'precommit', null, 2 ** 32 - 1)
    expect(validator.core.round).toBe(last)
    validator.vote([0, 1, 2, 3], 'precommit', null, last)
    expect(validator.core.round).toBe(last + 1)
    const ledger = validator.ledgerOf(0, 1, 2, 3)
    validator.vote([0, 1, 2, 3], 'prevote', ledger, last + 1)
    expect(closed(validator.vote([0, 1, 2, 3], 'precommit', ledger, last + 1))?.ledger.hash).toBe(ledger.hash)
  })

  test('one validator alone drags nobody along', () => {
    const validator = new Validator()
    validator.vote([1], 'prevote', null, 500)
    expect(validator.core.round).toBe(0)
    validator.vote([2], 'prevote', null, 400)
    expect(validator.core.round).toBe(400)
  })

  test('messages of later ledgers say that one is behind; those of the next are kept', () => {
    const validator = new Validator()
    validator.propose(0, 1, 2, 3)
    const ledger = validator.ledgerOf(0, 1, 2, 3)
    const next = makeProposal(validator.unl[1]!, { tip: tipOf(ledger) })
    const effects = validator.apply({ type: 'proposal', proposal: next })
    expect(effects).toEqual([{ type: 'behind', seq: 8, from: validator.unl[1] }])
    validator.apply({ type: 'executed', seq: 6, result: RESULT })
    validator.apply({ type: 'certified', ledger, certificate: voteSetOf(validator, [0, 1, 2], ledger, 0) })
    expect(typesOf(validator.apply({ type: 'executed', seq: 7, result: RESULT }))).toContain('propose')
  })

  test('a proposal that came early counts only when the config then in force allows its size', () => {
    const validator = new Validator()
    const approvals = [{ kind: 'set' as const, name: 'ledgerInputBytes' as const, value: 500 }]
    for (const proposal of validator.proposals) proposal.approvals = approvals
    const ledger = validator.ledgerOf(0, 1, 2)
    const config = { ...validator.config, ledgerInputBytes: 500 }
    expect(ledger.config).toEqual(config)
    const tip = tipOf(ledger)
    const inputs = [{ user: hashOf('user'), id: hashOf('input'), bytes: 501 }]
    validator.propose(0, 1, 2)
    validator.apply({ type: 'proposal', proposal: makeProposal(validator.unl[3]!, { tip, inputs }) })
    validator.apply({ type: 'certified', ledger, certificate: voteSetOf(validator, [0, 1, 2], ledger, 0) })
    const small = [0, 1, 2].map((index) => makeProposal(validator.unl[index]!, { tip }))
    validator.apply(...small.map((proposal) => ({ type: 'proposal' as const, proposal })))
    validator.timer('propose')
    expect(validator.votes().at(-1)).toBe(`0 prevote ${closeLedger(tip, small, config).hash}`)
  })

  test('a vote that came early keeps its hint when a copy without one comes after it', () => {
    const validator = new Validator()
    const ledger = validator.ledgerOf(0, 1, 2)
    const tip = tipOf(ledger)
    const next = closeLedger(
      tip,
      [1, 2, 3].map((index) => makeProposal(validator.unl[index]!, { tip })),
      validator.config
    )
    validator.propose(0, 1, 2)
    for (const index of [1, 2, 3]) {
      const vote = { ...validator.makeVote(index, 'prevote', next), seq: 8 }
      validator.apply({ type: 'vote', vote }, { type: 'vote', vote: { ...vote, proposals: [] } })
    }
    const certificate = voteSetOf(validator, [0, 1, 2], ledger, 0)
    expect(typesOf(validator.apply({ type: 'certified', ledger, certificate }))).toContain('fetch')
  })

  test('an observer follows and closes without a word', () => {
    const observer = new Validator(4, { self: hashOf('observer'), config: makeConfig(4) })
    observer.propose(0, 1, 2, 3)
    const ledger = observer.ledgerOf(0, 1, 2, 3)
    observer.apply({ type: 'executed', seq: 6, result: RESULT })
    observer.vote([0, 1, 2], 'prevote', ledger)
    expect(closed(observer.vote([0, 1, 2], 'precommit', ledger))).toBeDefined()
    expect(typesOf(observer.effects)).not.toContain('vote')
    expect(typesOf(observer.effects)).not.toContain('propose')
  })
})

describe('after a restart', () => {
  const plain = new Validator()
  const proposals = [0, 1, 2].map((index) => plain.proposals[index]!)
  const ledger = plain.ledgerOf(0, 1, 2)
  const lock: Lock = { round: 0, ledger, proposals, prevotes: voteSetOf(plain, [0, 1, 2], ledger, 0) }
  const votes = [
    { round: 0, kind: 'prevote' as const, hash: ledger.hash },
    { round: 0, kind: 'precommit' as const, hash: ledger.hash }
  ]

  test('nothing that the journal has is said in another way', () => {
    const validator = new Validator(4, {
      journaled: { seq: 7, proposal: proposals[0]!, votes: votes.slice(0, 1), lock: null }
    })
    validator.apply({ type: 'executed', seq: 6, result: RESULT }, { type: 'inputs-waiting' })
    validator.propose(0, 1, 2, 3)
    expect(typesOf(validator.effects)).not.toContain('propose')
    expect(validator.votes()).toEqual([])
  })

  test('the lock holds', () => {
    const validator = new Validator(4, { journaled: { seq: 7, proposal: null, votes, lock } })
    validator.propose(0, 1, 2, 3)
    validator.vote([1, 2, 3], 'precommit', null)
    expect(validator.core.round).toBe(1)
    validator.apply({ type: 'candidate', candidate: candidateOf(validator, 1, validator.ledgerOf(0, 1, 2, 3)) })
    expect(validator.votes()).toEqual(['1 prevote null'])
  })

  test('a later lock on the same ledger has the round of its own prevotes', () => {
    const validator = new Validator(4, { journaled: { seq: 7, proposal: null, votes, lock } })
    validator.vote([1, 2, 3], 'precommit', null)
    validator.apply({ type: 'candidate', candidate: candidateOf(validator, 1, ledger) })
    const effects = validator.vote([0, 1, 2], 'prevote', ledger, 1)
    expect(effects.find((effect) => effect.type === 'vote')).toMatchObject({
      kind: 'precommit',
      lock: { round: 1, prevotes: { round: 1 } }
    })
  })

  test('what was sent is sent again at once, and again', () => {
    const validator = new Validator(4, { journaled: { seq: 7, proposal: null, votes, lock } })
    expect(validator.effects).toContainEqual({ type: 'resend', seq: 7, round: 0 })
    expect(typesOf(validator.timer('resend'))).toEqual(['resend', 'timer'])
  })

  test('a journal that is ahead of the ledgers silences until they are there, then binds', () => {
    const validator = new Validator(4, { journaled: { seq: 8, proposal: null, votes, lock: null } })
    validator.apply({ type: 'executed', seq: 6, result: RESULT }, { type: 'inputs-waiting' })
    validator.propose(0, 1, 2, 3)
    validator.timer('propose')
    expect(validator.votes()).toEqual([])
    expect(typesOf(validator.effects)).not.toContain('propose')
    const full = validator.ledgerOf(0, 1, 2, 3)
    const effects = validator.apply({
      type: 'certified',
      ledger: full,
      certificate: voteSetOf(validator, [0, 1, 2], full, 0)
    })
    expect(typesOf(effects)).toContain('resend')
    expect(validator.core.seq).toBe(8)
  })
})

describe('liveness', () => {
  test('a validator that has gone on to the next round does not hold up the others', () => {
    const validator = new Validator()
    validator.propose(0, 1, 2)
    validator.timer('propose')
    const ledger = validator.ledgerOf(0, 1, 2)
    validator.vote([0, 1], 'prevote', ledger)
    expect(typesOf(validator.vote([2], 'prevote', null, 1))).toContain('timer')
    validator.timer('prevote')
    expect(validator.votes().at(-1)).toBe('0 precommit null')
    validator.vote([0, 1], 'precommit', null)
    validator.timer('precommit')
    expect(validator.core.round).toBe(1)
  })

  test('lost fetches are asked for again, also by who has said nothing yet', () => {
    const validator = new Validator()
    const ledger = validator.ledgerOf(1, 2, 3)
    const asked = typesOf(validator.vote([1, 2, 3], 'prevote', ledger))
    expect(asked).toContain('fetch')
    expect(asked).toContain('timer')
    expect(typesOf(validator.timer('resend'))).toContain('fetch')
  })
})
