/** Users whose node makes no proposals that count: an observer, or a validator that is too slow. */
import { describe, expect, it } from 'vitest'
import { Cluster } from '../../helpers/cluster.ts'

const USERS = 4
const INPUTS_EACH = 50

describe('users of an observer', () => {
  it('send inputs, get outputs, and stand in the list of users', async () => {
    const cluster = await Cluster.simulate({ observers: 1 })
    await cluster.startAll()
    const near = await cluster.connect(0)
    const [far, idle] = [await cluster.connect(4), await cluster.connect(4)]
    expect(await far.ask('from far')).toMatch(/ 1 from far$/)
    expect(await near.ask('from near')).toMatch(/ 2 from near$/)
    // The list of an observer's users travels on its own, a little later than inputs.
    const { users } = await cluster.waitUntil('an idle ledger of all users', () =>
      cluster.node(0).ledgers.find(({ users, inputs }) => users.length === 3 && inputs.length === 0)
    )
    expect(users).toEqual([near.key, far.key, idle.key].sort())
  })

  it('get each input into one ledger, also when the validator that has taken them is killed', async () => {
    const cluster = await Cluster.simulate({ observers: 1 })
    await cluster.startAll()
    const findCarrier = () => {
      const last = cluster
        .node(4)
        .log()
        .findLast((line) => line.includes('"validator":'))
      return cluster.nodes.find(({ publicKey }) => last?.includes(publicKey))
    }
    const users = await Promise.all(Array.from({ length: USERS }, () => cluster.connect(4)))
    for (const user of users) await user.ask('first')
    const carrier = await cluster.waitUntil('the validator that takes them', findCarrier)
    const texts = Array.from({ length: INPUTS_EACH }, (_, index) => `input ${index}`)
    const send = (from: number, to: number): void => {
      for (const user of users) for (const text of texts.slice(from, to)) user.send(text)
    }
    const waitForAnswers = (count: number) =>
      cluster.waitUntil(`${count} answers`, () => users.every(({ answered }) => answered.length > count))
    send(0, 20)
    await waitForAnswers(1)
    send(20, 35)
    await carrier.kill()
    send(35, INPUTS_EACH)
    await waitForAnswers(INPUTS_EACH)
    expect(findCarrier()).not.toBe(carrier)
    await carrier.start()
    await cluster.waitUntilReady()
    for (const user of users) {
      expect(await cluster.inputs(user)).toEqual(['first', ...texts])
      expect(user.answered).toEqual(['first', ...texts])
      expect(user.notices).toEqual([])
    }
  })
})

it('serves the users of a validator that ledgers leave out, each input once, and takes that validator back', async () => {
  const cluster = await Cluster.simulate()
  await cluster.startAll()
  const [near, far] = [await cluster.connect(0), await cluster.connect(3)]
  const hasProposals = async (count: number): Promise<boolean> => {
    expect(await near.ask('near')).toMatch(/ near$/)
    return cluster.node(0).ledgers.at(-1)?.header.proposals.length === count
  }

  cluster.node(3).conduct.stepMs = 250
  await cluster.waitUntil('a ledger without it', () => hasProposals(3))
  const texts = ['one', 'two', 'three', 'four']
  for (const text of texts) await Promise.all([far.ask(text), near.ask('near')])
  expect(await hasProposals(3)).toBe(true)

  cluster.node(3).conduct.stepMs = 1
  await cluster.waitUntil('a ledger with it', () => hasProposals(4))
  await far.ask('five')
  expect(far.answered).toEqual([...texts, 'five'])
  expect(await cluster.inputs(far)).toEqual([...texts, 'five'])
})
