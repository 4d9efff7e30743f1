import type { Connection } from '@libp2p/interface'
import { expect, it } from 'vitest'
import type { PublicKey } from '../../../src/base/model/index.ts'
import { Upgrades } from '../../../src/network/dialing/upgrades.ts'
import type { Peer } from '../../../src/network/peers/link.ts'
import { createKeyPairs, fakeParts, until } from './helpers.ts'

it('direct connections are tried with a few peers at a time, members first, and with all in turn', {
  timeout: 60_000
}, async () => {
  const [self, ...others] = createKeyPairs(21).map(({ publicKey }) => publicKey) as [PublicKey, ...PublicKey[]]
  const member = others.at(-1) as PublicKey
  const dials: (() => void)[] = []
  const tried: PublicKey[] = []
  const upgrades = new Upgrades(
    fakeParts(
      { validators: () => [member] },
      {
        self,
        peers: { all: () => others.map((publicKey) => ({ publicKey, primary: { relayed: true } }) as Peer) },
        contacts: {
          directOf: ({ publicKey }) => {
            tried.push(publicKey)
            return ['/ip4/10.0.0.1/tcp/1']
          }
        },
        endpoint: {
          dial: (_address, signal) =>
            new Promise<Connection>((_resolve, reject) => {
              const end = (): void => reject(new Error('nobody answers'))
              dials.push(end)
              signal.addEventListener('abort', end, { once: true })
            })
        },
        book: { failed: () => {} }
      }
    )
  )
  upgrades.check()
  upgrades.check()
  expect(tried).toEqual([member, ...others.slice(0, 5)])
  for (let ended = 1; ended <= 14; ended++) {
    // Not the member's: it would soon be first again.
    dials.splice(1, 1)[0]?.()
    await until('another one has its turn', () => {
      upgrades.check()
      return tried.length === 6 + ended
    })
  }
  expect(new Set(tried).size).toBe(others.length)
})
