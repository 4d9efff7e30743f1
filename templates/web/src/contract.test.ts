import assert from 'node:assert/strict'
import { test } from 'node:test'
import { startNetwork } from 'hp-p2p/testing'
import { typed } from './api.js'

// The tests run the bundle, as the nodes do.
const CONTRACT = new URL('../bin/contract.mjs', import.meta.url)

test('all users add to one counter', async () => {
  const network = await startNetwork(CONTRACT)
  assert.equal(await typed(network.user('alice')).request('add', 2), 2)
  assert.equal(await typed(network.user('bob')).read('get'), 2)
})

test('the contract refuses what the types forbid', async () => {
  const alice = (await startNetwork(CONTRACT)).user('alice')
  // @ts-expect-error: `add` takes a number.
  await assert.rejects(typed(alice).request('add', 'many'), { message: /Expected number/ })
  await assert.rejects(alice.request('add {'), { message: /must be JSON/ })
  await assert.rejects(alice.request('constructor'), { message: 'the calls are get, add' })
})
