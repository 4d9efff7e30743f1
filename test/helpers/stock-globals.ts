/** Gives a stock libp2p peer in a test the two globals that it needs and Node.js 20 lacks. */
import { WebSocket } from 'ws'
import { provideWithResolvers } from '../../src/network/patches/with-resolvers.ts'

provideWithResolvers()
if (!('WebSocket' in globalThis)) Object.assign(globalThis, { WebSocket })
