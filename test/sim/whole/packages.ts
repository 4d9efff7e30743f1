import * as libp2pKeys from '@libp2p/crypto/keys'
import * as peerId from '@libp2p/peer-id'
import * as multiaddr from '@multiformats/multiaddr'
import * as datastoreLevel from 'datastore-level'
import * as interfaceDatastore from 'interface-datastore'
import * as itPipe from 'it-pipe'
import snappyjs from 'snappyjs'
import * as uint8arraylist from 'uint8arraylist'
import * as valibot from 'valibot'

/** Packages that hold no clock, no disk and no network: the simulated nodes use them as they are. */
export const PACKAGES: ReadonlyMap<string, unknown> = new Map<string, unknown>([
  ['@libp2p/crypto/keys', { ...libp2pKeys }],
  ['@libp2p/peer-id', { ...peerId }],
  ['@multiformats/multiaddr', { ...multiaddr }],
  ['datastore-level', { ...datastoreLevel }],
  ['interface-datastore', { ...interfaceDatastore }],
  ['it-pipe', { ...itPipe }],
  // A simulated disk has no kernel to report its changes, so the state store falls back to full scans.
  ['koffi', {}],
  // Only HTTP needs these three, and no simulated user speaks it.
  ['fresh', {}],
  ['mrmime', {}],
  ['range-parser', {}],
  // Only the operator's list of requests needs it.
  ['bson', {}],
  // A simulated node writes only to the log that it is given.
  ['pino', { pino: () => ({}) }],
  ['snappyjs', { ...snappyjs }],
  ['uint8arraylist', { ...uint8arraylist }],
  ['valibot', { ...valibot }]
])
