import { expect, it, onTestFinished } from 'vitest'
import { provideWithResolvers } from '../../../src/network/patches/with-resolvers.ts'
import { MemoryStream } from '../../helpers/memory-stream.ts'

/** Removes the function, as on Node.js 20, until the test ends. */
function removeWithResolvers(): void {
  provideWithResolvers()
  const descriptor = Object.getOwnPropertyDescriptor(Promise, 'withResolvers') as PropertyDescriptor
  Reflect.deleteProperty(Promise, 'withResolvers')
  onTestFinished(() => void Object.defineProperty(Promise, 'withResolvers', descriptor))
}

function waitForDrain(): Promise<void> {
  const stream = new MemoryStream()
  stream.onMuxerNeedsDrain()
  const drained = stream.onDrain()
  stream.onMuxerDrain()
  return drained
}

it('unpatched, libp2p fails without Promise.withResolvers', async () => {
  removeWithResolvers()
  await expect(waitForDrain()).rejects.toThrow('withResolvers is not a function')
})

it('libp2p works with the function that is added', async () => {
  removeWithResolvers()
  provideWithResolvers()
  await expect(waitForDrain()).resolves.toBeUndefined()
})

it('a function of Node.js or of the host is left alone', () => {
  removeWithResolvers()
  const own = () => {}
  Object.defineProperty(Promise, 'withResolvers', { value: own, configurable: true })
  provideWithResolvers()
  expect(Reflect.get(Promise, 'withResolvers')).toBe(own)
})
