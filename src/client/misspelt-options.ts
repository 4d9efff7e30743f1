/** Mistakes in options that JavaScript lets pass, and that would silently cost a user the key or the proof. */
import type { ClientOptions } from './options.js'

const MEANT = { key: 'keyPair', keys: 'keyPair', keypair: 'keyPair', networkId: 'network', networkID: 'network' }
const warned = new Set<string>()

/** An unknown option is no error, because programs pass objects that hold their other settings too. */
export function warnOfMisspeltOptions(options: ClientOptions): void {
  for (const [slip, meant] of Object.entries(MEANT)) {
    if (slip in options && !(meant in options) && !warned.has(slip)) {
      warned.add(slip)
      console.warn(`hp-p2p: the client ignores the unknown option "${slip}": use "${meant}" if you meant that`)
    }
  }
  if (options.keyPair instanceof Promise) throw new TypeError('keyPair is a promise: put `await` before it')
}
