import { expect, it } from 'vitest'
import { encodeGuestList } from '../../../../src/governance/guests.ts'
import { findAccess } from '../../../../src/governance/join/first-hop.ts'
import { type Network, RequestError } from '../../../../src/network/index.ts'

const says = (isClosed: boolean) => async () => encodeGuestList({ guests: [], seq: 1, since: 0, isClosed })
const silent = () => Promise.reject(new RequestError('timeout', 'no answer'))
const garbled = async () => Uint8Array.of(255)
const [DIRECT, CLAIMED, RELAYED] = [{ neededClaim: false }, { neededClaim: true }, {}]

it.each([
  ['closed', 'wants an invitation', CLAIMED, true, silent],
  ['closed', 'knows the key', DIRECT, false, says(true)],
  ['closed', 'was told of a new key by its relay', RELAYED, true, says(true)],
  ['open', 'says so', DIRECT, false, says(false)],
  ['open', 'lets a new key in', DIRECT, true, silent],
  ['unknown', 'does not say, and may know the key', DIRECT, false, silent],
  ['unknown', 'does not answer', RELAYED, true, silent],
  ['unknown', 'answers nonsense', DIRECT, false, garbled]
])('a peer counts as %s if it %s', async (access, _, hop, isKeyNew, request) => {
  const network = { request } as unknown as Network
  const { signal } = new AbortController()
  expect(await findAccess(network, { peer: 'a', ...hop }, { isKeyNew, signal })).toBe(access)
})
