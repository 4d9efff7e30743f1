import * as datastoreLevel from 'datastore-level'
import * as interfaceDatastore from 'interface-datastore'
import * as itPipe from 'it-pipe'
import * as snappyjs from 'snappyjs'
import * as uint8arraylist from 'uint8arraylist'
import * as valibot from 'valibot'
import { QUICK_HASH } from './quick-hash.js'

type Exports = Record<string, unknown>

const as = (namespace: object): unknown => ({ ...namespace, __esModule: true })

/** As a compiled import sees a module. */
export function asModule(exports: object): Exports {
  const named = exports as Exports
  return { ...named, default: named.default ?? exports, __esModule: true }
}

/** Packages that hold no clock, no disk and no network: the simulated nodes use them as they are. */
export const PACKAGES: ReadonlyMap<string, unknown> = new Map([
  ['@napi-rs/blake-hash', as(QUICK_HASH)],
  ['datastore-level', as(datastoreLevel)],
  ['interface-datastore', as(interfaceDatastore)],
  ['it-pipe', as(itPipe)],
  // A simulated disk has no kernel to report its changes, so the state store falls back to full scans.
  ['koffi', asModule({})],
  ['snappyjs', as(snappyjs)],
  ['uint8arraylist', as(uint8arraylist)],
  ['valibot', as(valibot)]
])
