import { describe, expect, it } from 'vitest'
import { quorumOf } from '../../../src/consensus/quorum.ts'
import { describeResilience } from '../../../src/operator/admin-api/resilience-words.ts'
import { judgeNetwork, type LinkReport, type NetworkMap } from '../../../src/operator/resilience/judge.ts'
import { Random } from '../../sim/random.ts'

/** A network as it really is. Upper case names are observers. */
interface World {
  validators: string[]
  observers: string[]
  areNeighbours: (one: string, other: string) => boolean
  relays: string[]
  silent: string[]
  isClosed: boolean
}

/** Those who can be dialled are everybody's neighbours, and relay. */
function behindNat(validators: string, relays: string, isClosed = false): World {
  const observers = [...relays].filter((name) => !validators.includes(name))
  const areNeighbours = (one: string, other: string) => relays.includes(one) || relays.includes(other)
  return { validators: [...validators], observers, areNeighbours, relays: [...relays], silent: [], isClosed }
}

function drawWorld(random: Random): World {
  const validators = [...'abcdefg'].slice(0, random.between(2, 7))
  const observers = [...'XY'].slice(0, random.between(0, 2))
  const all = [...validators, ...observers]
  const density = random.pick([0.3, 0.6, 0.9])
  const pairs = all.flatMap((one) => all.filter((other) => one < other).map((other) => one + other))
  const direct = pairs.filter(() => random.chance(density))
  return {
    validators,
    observers,
    areNeighbours: (one, other) => direct.includes(one + other) || direct.includes(other + one),
    relays: all.filter(() => random.chance(0.7)),
    silent: validators.filter(() => random.chance(0.05)),
    isClosed: random.chance(0.5)
  }
}

const relaysBetween = (world: World, one: string, other: string): string[] =>
  world.relays.filter(
    (each) => each !== one && each !== other && world.areNeighbours(one, each) && world.areNeighbours(other, each)
  )

/** Floods a message from each validator, over whatever paths are left. */
function closes(world: World, lost: string[], unl = world.validators): boolean {
  const up = unl.filter((name) => !lost.includes(name))
  const hasPath = (one: string, other: string) =>
    world.areNeighbours(one, other) || relaysBetween(world, one, other).some((relay) => !lost.includes(relay))
  return up.some((first) => {
    const heard = new Set([first])
    for (const one of heard) for (const other of up) if (hasPath(one, other)) heard.add(other)
    return [...heard].filter((name) => !world.silent.includes(name)).length >= quorumOf(unl.length, 67)
  })
}

/** @param older the validators that do not say which of their links are relayed */
function mapOf(world: World, older: string[] = []): NetworkMap {
  const { validators } = world
  const report = (name: string): LinkReport => {
    const far = validators.filter((other) => other !== name && !world.areNeighbours(name, other))
    const relays = world.relays
      .filter((relay) => relay !== name && world.areNeighbours(name, relay))
      .map((relay) => ({
        relay,
        carries: far.filter((other) => relaysBetween(world, name, other)[0] === relay),
        isUsable: true
      }))
    const unreached = far.filter((other) => relaysBetween(world, name, other).length === 0)
    return { unreached, relays: older.includes(name) ? null : relays }
  }
  return {
    self: 'a',
    validators,
    threshold: 67,
    reports: new Map(validators.map((name) => [name, report(name)])),
    down: new Set(),
    votes: (name) => !world.silent.includes(name),
    shutOut: (staying) => (world.isClosed ? validators.filter((name) => !staying.includes(name)) : [])
  }
}

function say(map: NetworkMap): string {
  const { length } = map.validators
  const quorum = { validators: length, needed: quorumOf(length, 67), present: length, missing: [] }
  return describeResilience(judgeNetwork(map, null), quorum, (name) => name).found
}

it.each([
  ['abcd', 'abcd', 'any 1 failure'],
  ['abcd', 'ab', 'any 1 failure'],
  ['abcd', 'aX', 'any 1 failure'],
  ['abcd', 'XY', 'any 1 failure'],
  ['abcd', 'b', 'no failure of b, the only relay between validators'],
  ['abcd', 'X', 'no failure of X, the only relay between validators'],
  ['abcdefg', 'ab', 'any 1 failure'],
  ['abcdefg', 'abc', 'any 2 failures'],
  ['abc', 'a', 'no failure: the quorum needs every validator'],
  ['a', 'a', 'no failure: the quorum needs the only validator']
])('the validators %s, with %s public, survive %s', (validators, relays, words) => {
  expect(say(mapOf(behindNat(validators, relays)))).toBe(words)
})

it('only a closed network loses its relay by removing it', () => {
  expect(judgeNetwork(mapOf(behindNat('abc', 'a', true)), null).unremovable).toEqual(['a'])
  expect(judgeNetwork(mapOf(behindNat('abc', 'a')), null).unremovable).toEqual([])
})

it('a spare relay counts only if one end may take calls through it', () => {
  const map = mapOf(behindNat('abcd', 'aX'))
  for (const { relays } of map.reports.values()) for (const use of relays ?? []) use.isUsable = false
  expect(judgeNetwork(map, null).needs).toEqual([{ publicKey: 'a', as: 'relay' }])
})

it('links between nodes of an older release are unknown, and raise no alarm', () => {
  const map = mapOf(behindNat('abcd', 'a'), [...'bcd'])
  expect(judgeNetwork(map, null)).toMatchObject({ closes: true, needs: [], mayNeed: ['a'] })
  expect(say(map)).toBe('an unknown number of failures, at most 1: the links of b, c, d are not known')
})

it('the ledgers outweigh the map', () => {
  const apart = mapOf(behindNat('abcd', ''))
  expect(judgeNetwork(apart, null).closes).toBe(false)
  expect(judgeNetwork(apart, 'closed')).toMatchObject({ closes: true, needs: [], survives: { least: 0, most: 1 } })
  expect(judgeNetwork(mapOf(behindNat('abcd', 'abcd')), 'overdue').closes).toBe(false)
})

it('a validator that lies about its links cannot blame another node', () => {
  const map = mapOf(behindNat('abcd', 'abcd'))
  const lie = { unreached: [], relays: [{ relay: 'b', carries: [...'abcd'], isUsable: true }] }
  const { needs } = judgeNetwork({ ...map, reports: new Map([...map.reports, ['d', lie]]) }, null)
  expect(needs.map(({ publicKey }) => publicKey)).not.toContain('b')
})

it('gives bounds where the sets of failures are too many to try', () => {
  const names = Array.from({ length: 40 }, (_, index) => String.fromCharCode(97 + index)).join('')
  expect(say(mapOf(behindNat(names, names)))).toBe('any 13 failures')
  expect(say(mapOf(behindNat(names, 'WXYZ')))).toBe('at least 1 failure')
})

describe('in drawn networks', () => {
  const withoutOne = (world: World, name: string): boolean =>
    closes(
      world,
      world.isClosed ? [name] : [],
      world.validators.filter((each) => each !== name)
    )

  it('each prediction is what happens', () => {
    let relaysNeeded = 0
    for (let seed = 1; seed <= 400; seed++) {
      const world = drawWorld(new Random(seed))
      const all = [...world.validators, ...world.observers]
      const verdict = judgeNetwork(mapOf(world), null)
      expect(verdict.closes, `seed ${seed}`).toBe(closes(world, []))
      if (!verdict.closes) continue
      const needs = all.filter((name) => !closes(world, [name]))
      const survivesTwo = all.every((one) => all.every((other) => closes(world, [one, other])))
      const count = needs.length > 0 ? 0 : 1 + Number(survivesTwo)
      expect(
        { ...verdict, needs: verdict.needs.map(({ publicKey }) => publicKey).sort() },
        `seed ${seed}`
      ).toMatchObject({
        needs: needs.sort(),
        mayNeed: [],
        survives: { least: count, most: count },
        unremovable: world.validators.filter((name) => !withoutOne(world, name))
      })
      relaysNeeded += Number(verdict.needs.some((need) => need.as === 'relay'))
    }
    expect(relaysNeeded).toBeGreaterThan(10)
  })

  it('nodes of an older release cause neither a false alarm nor a false promise', () => {
    for (let seed = 1; seed <= 400; seed++) {
      const random = new Random(seed)
      const world = drawWorld(random)
      if (!closes(world, [])) continue
      const verdict = judgeNetwork(
        mapOf(
          world,
          world.validators.slice(1).filter(() => random.chance(0.5))
        ),
        null
      )
      expect(verdict.closes, `seed ${seed}`).toBe(true)
      for (const { publicKey } of verdict.needs) expect(closes(world, [publicKey]), `seed ${seed}`).toBe(false)
      for (const name of verdict.unremovable) expect(withoutOne(world, name), `seed ${seed}`).toBe(false)
      if (verdict.survives.least === 0) continue
      for (const name of [...world.validators, ...world.observers])
        expect(closes(world, [name]), `seed ${seed}`).toBe(true)
    }
  })
})
