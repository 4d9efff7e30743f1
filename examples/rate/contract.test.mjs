import assert from 'node:assert/strict'
import { cpSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { startNetwork } from './hp-testing.mjs'

// The tests run a copy of the program that lists firms of their own.
const [NORTH, SOUTH, EAST, WEST] = ['a', 'b', 'c', 'd'].map((digit) => digit.repeat(64))
const copy = mkdtempSync(join(tmpdir(), 'rate-'))
after(() => rmSync(copy, { recursive: true }))
cpSync(new URL('bin', import.meta.url), join(copy, 'bin'), { recursive: true })
writeFileSync(join(copy, 'bin/firms.txt'), [NORTH, SOUTH, EAST, WEST].map((key) => `${key} rates.USD\n`).join(''))

async function start() {
  const network = await startNetwork(join(copy, 'bin/contract.mjs'))
  await network.advanceToJob('ask')
  const lastRound = () => network.events.findLast(({ topic }) => topic === 'rate/wanted').value
  return {
    network,
    lastRound,
    rate: async () => (await network.user('anybody').read('rate')).rate,
    reply: (firm, USD, value = lastRound()) =>
      network.user(firm).request(`reply ${JSON.stringify({ value, body: JSON.stringify({ rates: { USD } }) })}`)
  }
}

test('the rate is the median of three firms, of which each counts once', async () => {
  const { rate, reply } = await start()
  for (const quote of [99, 98, 97]) await reply(WEST, quote)
  await reply(NORTH, 1.08)
  assert.equal(await rate(), null)
  await reply(SOUTH, 1.09)
  assert.equal(await reply(EAST, 1.1), 'too late')
  assert.equal(await rate(), 1.09)
})

test('strangers and responses without a rate are refused', async () => {
  const { reply } = await start()
  await assert.rejects(reply('stranger', 1), /only the firms/)
  for (const quote of ['1.08', 0, null]) await assert.rejects(reply(NORTH, quote), /no positive number/)
})

test('a halt of a day asks once, and replies from before it do not count', async () => {
  const { network, lastRound, rate, reply } = await start()
  const old = lastRound()
  await network.advance(86_400)
  assert.equal(network.events.length, 2)
  for (const firm of [NORTH, SOUTH, EAST]) assert.equal(await reply(firm, 1, old), 'too late')
  assert.equal(await rate(), null)
})
