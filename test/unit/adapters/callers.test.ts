import { expect, it } from 'vitest'
import { callerHeaders } from '../../../src/adapters/http/callers.ts'
import type { Header } from '../../../src/adapters/http/message.ts'
import { createKeyPair, Signer } from '../../../src/base/crypto/index.ts'
import { vouchFor } from '../../../src/users/http/service/adapters/stand-ins.ts'

const validator = new Signer(createKeyPair())
const other = new Signer(createKeyPair())
const seen = (...headers: Header[]) => new Map(callerHeaders(headers, [validator.publicKey])).get('x-forwarded-for')

it('a stand-in stays with its address, and depends on the secret key of the node', () => {
  const standIn = seen(vouchFor(validator, '203.0.113.5'))
  expect(standIn).toMatch(/^24[0-7](\.\d+){3}$/)
  expect(seen(vouchFor(validator, '203.0.113.5'))).toBe(standIn)
  expect(seen(vouchFor(validator, '203.0.113.9'))).not.toBe(standIn)
  expect(vouchFor(other, '203.0.113.5')[1].split(' ')[0]).not.toBe(standIn)
})

it('a user who writes a whole message cannot choose an address', () => {
  const [name, value] = vouchFor(validator, '203.0.113.5')
  const forged: Header[] = [
    [name, value.replace(/^\S+/, '241.1.1.1')],
    [name, '241.1.1.1'],
    ['x-forwarded-for', '241.1.1.1'],
    vouchFor(other, '203.0.113.5')
  ]
  for (const header of forged) expect(seen(header)).toBe('240.0.0.0')
  // A signature that was checked before does not outlast its validator.
  expect(seen([name, value])).not.toBe('240.0.0.0')
  expect(callerHeaders([[name, value]], [other.publicKey])[0]?.[1]).toBe('240.0.0.0')
})
