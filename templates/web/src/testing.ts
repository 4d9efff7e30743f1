import { startNetwork } from 'hp-p2p/testing'
import { typed } from './api.ts'
import { addMember } from './members.ts'
import type { Role } from './roles.ts'

// The tests run the bundle, as the nodes do.
const CONTRACT = new URL('../bin/contract.mjs', import.meta.url)

/**
 * Starts a test network with these members. `as(name)` calls the contract as one of them, or as a stranger.
 * The program lists `organizations`, which by default are those of the members.
 */
export async function startWith(
  members: Record<string, [organization: string, role: Role]>,
  organizations = Object.values(members).map(([organization]) => organization)
) {
  const adminLinks = Object.fromEntries(organizations.map((name) => [name, { key: '', expires: 0 }]))
  globalThis.BUILT = { version: 'test', adminLinks }
  // A test user's key depends only on the name, so an empty network can tell it.
  const empty = await startNetwork(CONTRACT)
  const network = await startNetwork(CONTRACT, {
    // A read that uses the real clock works at a member's own node, and would fail only while that is down.
    repeatReads: true,
    seed(ledger) {
      for (const [name, [organization, role]] of Object.entries(members)) {
        addMember(ledger, organization, name, role, empty.user(name).key)
      }
    }
  })
  return { network, as: (name: string) => typed(network.user(name)) }
}
