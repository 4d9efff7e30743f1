/** Mistakes in options that JavaScript lets pass, and that would silently cost a user the key or the proof. */
import type { ClientOptions } from './options.js'

const MEANT = { key: 'keyPair', keys: 'keyPair', keypair: 'keyPair', networkId: 'network', networkID: 'network' }

/** Other unknown options are ignored, as they always were. */
export function checkSlips(options: ClientOptions): void {
  for (const [slip, meant] of Object.entries(MEANT)) {
    if (slip in options && !(meant in options)) throw new TypeError(`there is no option "${slip}": use "${meant}"`)
  }
  if (options.keyPair instanceof Promise) throw new TypeError('keyPair is a promise: put `await` before it')
}
