import assert from 'node:assert/strict'
import { test } from 'node:test'
import { startNetwork, type TestUser } from 'hp-p2p/testing'
import type { Change, Lot, View } from './types.ts'

const CONTRACT = new URL('../bin/contract.mjs', import.meta.url)
const LAMP = { do: 'sell', title: 'Lamp', price: 10, seconds: 60 }

/** With two validators, each ledger also shows that the contract is deterministic. */
async function openMarket() {
  const network = await startNetwork(CONTRACT, { validators: 2 })
  const [ada, bob, cy] = [network.user('Ada'), network.user('Bob'), network.user('Cy')]
  await Promise.all(
    Object.entries({ Ada: ada, Bob: bob, Cy: cy }).map(([name, user]) => user.request({ do: 'join', name }))
  )
  return { network, ada, bob, cy }
}

const coinsOf = (...users: TestUser[]) =>
  Promise.all(users.map(async (user) => (await user.read<View>('view')).accounts[0]?.coins))

test('a payment moves coins, and no coin is spent twice', async () => {
  const { network, ada, bob, cy } = await openMarket()
  const payments = await Promise.allSettled(['bob', 'Cy'].map((to) => ada.request({ do: 'pay', to, coins: 600 })))
  assert.deepEqual(
    payments.map(({ status }) => status),
    ['fulfilled', 'rejected']
  )
  assert.deepEqual(await coinsOf(ada, bob, cy), [400, 1600, 1000])
  assert.equal(network.events.filter(({ topic }) => topic === 'market/paid').length, 1)
})

test('an auction holds the leading bid, and closes on time', async () => {
  const { network, ada, bob, cy } = await openMarket()
  const lot = (await ada.request<Change>(LAMP)).lot?.id
  await bob.request({ do: 'bid', lot, coins: 10 })
  await assert.rejects(cy.request({ do: 'bid', lot, coins: 10 }), { message: 'Bid at least 11' })
  await assert.rejects(cy.request({ do: 'bid', lot, coins: 1001 }), { message: 'You have only 1000 coins' })
  assert.deepEqual(await coinsOf(ada, bob, cy), [1000, 990, 1000])
  await network.advance(59)
  await cy.request({ do: 'bid', lot, coins: 600 })
  await cy.request({ do: 'bid', lot, coins: 700 })
  network.time += 1
  await assert.rejects(bob.request({ do: 'bid', lot, coins: 800 }), { message: 'This auction is over' })
  assert.equal(network.events.at(-1)?.topic, 'market/won')
  await network.advance(1)
  assert.deepEqual(await coinsOf(ada, bob, cy), [1700, 1000, 300])
})

test('a lot without bids closes while nobody sends anything', async () => {
  const { network, ada } = await openMarket()
  await Promise.all([1, 2, 3, 4, 5].map(() => ada.request(LAMP)))
  await assert.rejects(ada.request(LAMP), { message: 'You can run 5 auctions at a time' })
  await network.advance(60)
  assert.equal(network.events.filter(({ topic }) => topic === 'market/unsold').length, 5)
  const first = await ada.read<Lot[]>({ list: 'closedLots', limit: 2 })
  const rest = await ada.read<Lot[]>({ list: 'closedLots', after: first.at(-1) })
  assert.equal([...first, ...rest].map(({ id }) => id).join(), '5,4,3,2,1')
})

test('an account gets a second device, which revokes the first', async () => {
  const { network, ada, bob } = await openMarket()
  const [phone, thief] = [network.user('Phone'), network.user('Thief')]
  const pay = { do: 'pay', to: 'Bob', coins: 100 }
  await assert.rejects(phone.request({ do: 'link', name: 'Ada' }), { message: /on a device of Ada first/ })
  // An invitation alone gives nothing, and takes nothing from a key that has an account.
  for (const { key } of [phone, bob, thief]) await ada.request({ do: 'invite', key, label: 'Phone' })
  await assert.rejects(phone.request(pay), { message: 'Join the market first' })
  await assert.rejects(bob.request({ do: 'link', name: 'Ada' }), { message: /joined already, as Bob/ })
  await phone.request({ do: 'link', name: 'ada' })
  await phone.request(pay)
  assert.deepEqual(await coinsOf(ada, phone, bob), [900, 900, 1100])

  await assert.rejects(bob.request({ do: 'revoke', key: ada.key }), { message: 'You have no such device' })
  await assert.rejects(phone.request({ do: 'revoke', key: phone.key }), { message: /from another one/ })
  await phone.request({ do: 'revoke', key: ada.key })
  await assert.rejects(ada.request(pay), { message: 'Join the market first' })
  await assert.rejects(ada.request({ do: 'join', name: 'Eve' }), { message: /was revoked/ })
  for (const user of [ada, thief])
    await assert.rejects(user.request({ do: 'link', name: 'Ada' }), { message: /on a device of Ada first/ })
  assert.equal((await phone.read<View>('view')).devices.length, 1)
})

test('bad orders are refused with a reason', async () => {
  const { network, ada } = await openMarket()
  const stranger = network.user('Dan')
  const refusals: [TestUser, unknown, RegExp][] = [
    [stranger, LAMP, /Join the market first/],
    [stranger, { do: 'join', name: ' ADA ' }, /is taken/],
    [stranger, { do: 'join', name: 'A\u200bda' }, /visible characters/],
    [stranger, { do: 'join', name: '\ud800' }, /visible characters/],
    [ada, { do: 'join', name: 'Eve' }, /joined already/],
    [ada, { do: 'pay', to: 'Bob', coins: -5 }, /whole number/],
    [ada, { do: 'pay', to: 'Bob', coins: 0.5 }, /whole number/],
    [ada, { do: 'pay', to: 'Bob' }, /lacks "coins"/],
    [ada, { do: 'pay', to: "' OR 1 --", coins: 1 }, /Nobody is called/],
    [ada, { do: 'bid', lot: 7, coins: 1 }, /no such lot/],
    [ada, null, /join, pay, sell or bid/]
  ]
  await Promise.all(refusals.map(([user, order, message]) => assert.rejects(user.request(order), { message })))
})

test('the migrations keep what a running market has', async () => {
  const { key } = (await startNetwork(CONTRACT)).user('Ada')
  const network = await startNetwork(CONTRACT, {
    seedAfter: 1,
    seed: ({ db }) =>
      db.exec(`INSERT INTO account VALUES ('${key}', 'Ada', 1020), ('b', 'Bob', 980);
               INSERT INTO lot VALUES (1, 'Lamp', 'Ada', 'Bob', 20, 1000, 1)`)
  })
  const ada = network.user('Ada')
  const { devices } = await ada.read<View>('view')
  const lots = await ada.read<Lot[]>({ list: 'closedLots' })
  const activity = await ada.read({ list: 'activity' })
  assert.deepEqual(devices, [{ key, account: 'Ada', label: 'First device', isLinked: 1 }])
  assert.equal(lots[0]?.bids, 1)
  assert.deepEqual(activity, [{ id: 1, time: 1000, kind: 'won', who: 'Bob', whom: 'Ada', coins: 20, text: 'Lamp' }])
})
