import assert from 'node:assert/strict'
import { test } from 'node:test'
import { startWith } from './testing.ts'

test('editors post notices, which only members read', async () => {
  const { as } = await startWith({ ed: ['North', 'editor'], vi: ['South', 'viewer'], sam: ['South', 'admin'] })
  await as('ed').request('post', { title: 'First', body: 'Hello' })
  const id = await as('ed').request('post', { title: 'Second', body: 'Hello' })
  const titles = async () => (await as('vi').read('notices')).map(({ title }) => title)
  assert.deepEqual(await titles(), ['Second', 'First'])
  await assert.rejects(as('stranger').read('notices'), /Only members/)
  await assert.rejects(as('vi').request('post', { title: 'Mine', body: 'Hello' }), /role Editor/)
  await assert.rejects(as('sam').request('withdraw', id), /no such notice/)
  await as('ed').request('withdraw', id)
  assert.deepEqual(await titles(), ['First'])
})

test('the contract refuses what the types forbid', async () => {
  const { network, as } = await startWith({ ed: ['North', 'editor'] })
  // @ts-expect-error: `withdraw` takes a number.
  await assert.rejects(as('ed').request('withdraw', 'all'), /Expected number/)
  await assert.rejects(network.user('ed').request('post {'), /must be JSON/)
  await assert.rejects(network.user('ed').request('constructor'), /the calls are/)
})
