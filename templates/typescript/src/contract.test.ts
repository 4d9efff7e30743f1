import assert from 'node:assert/strict'
import { test } from 'node:test'
import { startNetwork } from 'hp-p2p/testing'

// The tests run the bundle, as the nodes do.
const CONTRACT = new URL('../bin/contract.mjs', import.meta.url)

test('all users add to one counter', async () => {
  const network = await startNetwork(CONTRACT)
  assert.equal(await network.user('alice').request('add 2'), 2)
  assert.equal(await network.user('bob').request('add 3'), 5)
  assert.equal(await network.user('alice').read('get'), 5)
})

test('anything else is refused, and changes nothing', async () => {
  const network = await startNetwork(CONTRACT, { state: { total: 7 } })
  await assert.rejects(network.user('alice').request('add many'), { message: 'send "add <1 to 1000>" or "get"' })
  assert.equal(await network.inspect((ledger) => ledger.state.get('total')), 7)
})
