import { describe, expect, it } from 'vitest'
import { internalsOf } from '../../../../src/base/util/internals.ts'
import { releaseReservations } from '../../../../src/network/patches/relay.ts'
import { addBackpressure } from '../../../../src/network/patches/relay-backpressure.ts'
import { repairedYamux } from '../../../../src/network/patches/yamux.ts'
import { MemoryStream } from '../../../helpers/memory-stream.ts'

describe('a library without what is mended in it', () => {
  it('is refused, and the missing names are told', () => {
    const names = ['here', 'gone', 'lost'] as const
    const owner = { here: null }
    expect(() => internalsOf<Record<(typeof names)[number], unknown>>('some library', owner, names)).toThrow(
      'some library has no gone, lost, on which hp-p2p relies'
    )
    expect(internalsOf<typeof owner>('some library', owner, ['here'])).toBe(owner)
  })

  it('does not pass as mended', () => {
    const muxer = repairedYamux({ enableKeepAlive: false })().createStreamMuxer(new MemoryStream() as never)
    const { prototype } = muxer.constructor as { prototype: object }
    const newStream = Object.getOwnPropertyDescriptor(prototype, '_newStream') as PropertyDescriptor
    Object.defineProperty(prototype, '_newStream', { ...newStream, value: undefined })
    try {
      const create = () => repairedYamux({ enableKeepAlive: false })().createStreamMuxer(new MemoryStream() as never)
      expect(create).toThrow('_newStream')
    } finally {
      Object.defineProperty(prototype, '_newStream', newStream)
    }
    expect(() => addBackpressure({})).toThrow('onHop')
    expect(() => releaseReservations({}, new EventTarget() as never)).toThrow('reservationStore')
  })
})
