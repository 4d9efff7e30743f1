import * as libp2pKeys from '@libp2p/crypto/keys'
import * as peerId from '@libp2p/peer-id'
import * as multiaddr from '@multiformats/multiaddr'
import * as datastoreLevel from 'datastore-level'
import * as levenshtein from 'fastest-levenshtein'
import * as interfaceDatastore from 'interface-datastore'
import ipaddr from 'ipaddr.js'
import * as itPipe from 'it-pipe'
import * as jsonc from 'jsonc-parser'
import prettyBytes from 'pretty-bytes'
import prettyMs from 'pretty-ms'
import snappyjs from 'snappyjs'
import * as uint8arraylist from 'uint8arraylist'
import * as valibot from 'valibot'

/** Packages that hold no clock, no disk and no network: the simulated nodes use them as they are. */
export const PACKAGES: ReadonlyMap<string, unknown> = new Map<string, unknown>([
  ['@libp2p/crypto/keys', { ...libp2pKeys }],
  ['@libp2p/peer-id', { ...peerId }],
  ['@multiformats/multiaddr', { ...multiaddr }],
  ['datastore-level', { ...datastoreLevel }],
  ['fastest-levenshtein', { ...levenshtein }],
  ['interface-datastore', { ...interfaceDatastore }],
  ['ipaddr.js', { ...ipaddr }],
  ['it-pipe', { ...itPipe }],
  ['jsonc-parser', { ...jsonc }],
  ['pretty-bytes', prettyBytes],
  ['pretty-ms', prettyMs],
  // It would search the real disk, and a simulated contract is named by its path.
  ['which', {}],
  // A simulated disk has no kernel to report its changes, so the state store falls back to full scans.
  ['koffi', {}],
  // Only HTTP needs these, and no simulated user speaks it.
  ['content-disposition', {}],
  ['fresh', {}],
  ['mrmime', {}],
  ['negotiator', {}],
  ['range-parser', {}],
  // Only the operator's list of requests needs it.
  ['bson', {}],
  // A simulated node writes only to the log that it is given.
  ['pino', { pino: () => ({}) }],
  ['snappyjs', { ...snappyjs }],
  ['uint8arraylist', { ...uint8arraylist }],
  ['valibot', { ...valibot }]
])
