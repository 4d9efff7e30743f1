/**
 * Source code that preloads.ts injects into a Node.js server, to make its random numbers equal on all nodes.
 *
 * In the agreed world (see ../world.ts), the system's random bytes are deterministic. But OpenSSL mixes memory
 * addresses into its generator, and V8 is seeded from that, so their output agrees only between identical builds of
 * Node.js. This code makes `node:crypto` and `Math.random` read /dev/urandom directly. Each original function of
 * `node:crypto` still runs first, to check its arguments.
 */
import { PID_BASE } from '../world.ts'

export const NODE_GENERATORS = `
if (process.pid > ${PID_BASE}) {
  const crypto = require('node:crypto')
  const { openSync, readSync } = require('node:fs')
  const device = openSync('/dev/urandom', 'r')
  const fill = (target, offset = 0, count) => {
    const unit = target.BYTES_PER_ELEMENT ?? 1
    const length = count === undefined ? target.byteLength - offset * unit : count * unit
    const bytes = new Uint8Array(target.buffer ?? target, (target.byteOffset ?? 0) + offset * unit, length)
    for (let done = 0; done < bytes.length; ) done += readSync(device, bytes, done, bytes.length - done, null)
    return target
  }
  const uuid = () => {
    const bytes = fill(Buffer.alloc(16))
    bytes[6] = (bytes[6] & 0x0f) | 0x40
    bytes[8] = (bytes[8] & 0x3f) | 0x80
    return bytes.toString('hex').replace(/(.{8})(.{4})(.{4})(.{4})/, '$1-$2-$3-$4-')
  }
  const integer = (...bounds) => {
    const [min, max] = bounds[1] === undefined ? [0, bounds[0]] : bounds
    for (const range = max - min; ; ) {
      const drawn = fill(Buffer.alloc(6)).readUIntBE(0, 6)
      if (drawn < 2 ** 48 - (2 ** 48 % range)) return min + (drawn % range)
    }
  }
  const replace = (owner, name, redo) => {
    const original = owner[name].bind(owner)
    owner[name] = (...args) => {
      if (typeof args.at(-1) !== 'function') return redo(original(...args), args)
      const callback = args.pop()
      return original(...args, (error, result) => (error ? callback(error) : callback(error, redo(result, args))))
    }
  }
  replace(crypto, 'randomBytes', (bytes) => fill(bytes))
  replace(crypto, 'randomInt', (_, bounds) => integer(...bounds))
  for (const name of ['randomFill', 'randomFillSync']) replace(crypto, name, (_, args) => fill(...args))
  for (const owner of [crypto, crypto.webcrypto]) replace(owner, 'randomUUID', uuid)
  // The first 15 characters are the time and the version. Node.js 26.0 lacks this function.
  if (crypto.randomUUIDv7) replace(crypto, 'randomUUIDv7', (own) => own.slice(0, 15) + uuid().slice(15))
  replace(crypto.webcrypto, 'getRandomValues', (array) => fill(array))
  require('node:module').syncBuiltinESMExports()

  const words = new Uint32Array(1022)
  let used = words.length
  Math.random = function random() {
    if (used === words.length) fill(words), (used = 0)
    return ((words[used++] >>> 5) * 2 ** 26 + (words[used++] >>> 6)) / 2 ** 53
  }
}
`
