import { expect, it } from 'vitest'
import { tryAddresses } from '../../../src/cli/operator/try-addresses.ts'
import { NetworkError } from '../../../src/network/errors.ts'

async function attempt(address: string): Promise<string> {
  if (address === 'good') return address
  const cause = address.startsWith('dead') ? new Error('ENETUNREACH') : undefined
  throw new NetworkError(address === 'refusing' ? 'refused' : 'unreachable', address, { cause })
}

it.each([
  [['dead', 'relay', 'good'], 'good', ['dead', 'relay']],
  [['dead 1', 'relay', 'dead 2'], 'relay', ['dead 1', 'relay', 'dead 2']],
  [['dead 1', 'dead 2'], 'dead 2', ['dead 1']],
  [['refusing', 'good'], 'refusing', []]
])('a join through %j ends with what came of "%s"', async (addresses, end, shown) => {
  const notes: string[] = []
  const trying = tryAddresses(addresses, attempt, (text) => notes.push(text))
  expect(await trying.catch((error: Error) => error.message)).toBe(end)
  expect(notes.map((text) => text.split('\n')[0])).toEqual(shown)
})
