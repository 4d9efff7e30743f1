/**
 * Warns of misspelt options of `connect`. In plain JavaScript they would go unnoticed, and the client would silently
 * use a new key or skip the verification of receipts.
 */
import type { ClientOptions } from './options.ts'

const MEANT = {
  key: 'keyPair',
  keys: 'keyPair',
  keypair: 'keyPair',
  networkId: 'network',
  networkID: 'network',
  trusted: 'trust'
}
const warned = new Set<string>()

/** An unknown option is no error, because programs pass objects that hold their other settings too. */
export function warnOfMisspeltOptions(options: ClientOptions): void {
  for (const [misspelt, meant] of Object.entries(MEANT)) {
    if (misspelt in options && !(meant in options) && !warned.has(misspelt)) {
      warned.add(misspelt)
      console.warn(`hp-p2p: the client ignores the unknown option "${misspelt}": use "${meant}" if you meant that`)
    }
  }
  if (options.keyPair instanceof Promise) throw new TypeError('keyPair is a promise: put `await` before it')
}
