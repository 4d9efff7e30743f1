import { expect, it } from 'vitest'
import { chooseEvicted } from '../../../src/network/addresses/eviction.ts'

const choose = (taken: string[], newcomer: string | null) => chooseEvicted(taken, (remote) => remote, newcomer)

it('the newest of the address with most places goes', () => {
  const taken = ['/ip4/10.0.0.1/tcp/1', '/ip4/10.0.0.1/tcp/2', '/ip4/10.0.0.1/tcp/3', '/ip4/10.0.0.2/tcp/1']
  expect(choose(taken, '/ip4/10.0.0.3/tcp/1')).toBe('/ip4/10.0.0.1/tcp/3')
  expect(choose(taken, '/ip4/10.0.0.1/tcp/4')).toBeNull()
})

it('nodes that were dialled by their names are not of one address', () => {
  const taken = ['a', 'b', 'c'].map((name) => `/dns4/${name}.example.com/tcp/443/wss`)
  expect(choose(taken, '/ip4/10.0.0.3/tcp/1')).toBeNull()
})
