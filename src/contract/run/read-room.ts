/**
 * Where an adapter's sandboxed reads keep their copy of the state. Programs show and store absolute paths, so the copy
 * lies where ledgers have the state. It is in memory while it is small, and else in a folder on the disk, the room.
 */
import { chmodSync, existsSync, lstatSync, mkdirSync, readdirSync, readFileSync } from 'node:fs'
import { unlink } from 'node:fs/promises'
import { join } from 'node:path'
import { CLOSE_WATCH, MEMORY_WATCH } from '../../base/model/close-watch.ts'
import { findNativePackages } from '../../base/system/native-packages.ts'
import { PACKAGE_DIR } from '../../base/util/package.ts'
import type { View } from '../sandbox/layout.ts'
import type { StartSpec } from '../start/types.ts'
import type { Execution, ReadRoom, RunnerOptions } from '../types.ts'
import { adapterOf } from './agreed-world.ts'

/**
 * In this folder, the adapter leaves large responses for the node (src/adapters/http/response-spool.ts). It lies beside the
 * room, and without a sandbox beside the replica's state.
 */
export const SPOOL = 'spool'
/** A program may be stopped right after a read, before the node has opened its response. */
const SPOOL_GRACE_MS = 60_000

const WATCH_MODULE = join(PACKAGE_DIR, 'dist/program/close-watch.cjs')

let starts = 0

export const hasCloseWatch = (): boolean => existsSync(WATCH_MODULE)

/** Lends the adapter close-watch.ts. */
export function withCloseWatch(spec: StartSpec, room: ReadRoom | undefined): StartSpec {
  if (room === undefined || !hasCloseWatch()) return spec
  const variable = room.showsMappedWrites ? CLOSE_WATCH : MEMORY_WATCH
  if (spec.view === undefined) return { ...spec, env: { ...spec.env, [variable]: WATCH_MODULE } }
  const packages = findNativePackages(WATCH_MODULE).map(({ name, from }) => ({
    from,
    at: `/hp-lent/node_modules/${name}`
  }))
  const at = '/hp-lent/close-watch.cjs'
  const mounts = [...spec.view.mounts, { from: WATCH_MODULE, at }, ...packages]
  return { ...spec, env: { ...spec.env, [variable]: at }, view: { ...spec.view, mounts } }
}

/** The other half of the folder in memory is for what reads write. */
export const fitsMemory = ({ limits }: StartSpec, room: ReadRoom | undefined): boolean =>
  (room?.stateBytes() ?? 0) <= limits.tmpBytes / 2

/** The stdio adapter of release 0.12 expects the agreed state in the copy's place. Its last line states its version. */
export const readsOnCopy = (dir: string): boolean =>
  !/ version 0\.12\.\S+\s*$/.test(readFileSync(join(dir, 'bin/hp-adapter.mjs'), 'latin1').slice(-128))

export function planStateCopy(spec: StartSpec, { readOnly }: RunnerOptions): View['stateCopy'] {
  if (readOnly === undefined) return undefined
  return { agreed: readOnly.stateDir, isInMemory: fitsMemory(spec, readOnly.room), start: ++starts }
}

export const hasRoom = ({ program }: Execution, options: RunnerOptions): boolean =>
  options.readOnly?.room !== undefined && adapterOf(program ?? options) !== null

/** The program gets a folder within `room.dir`, because `DiskUsage` does not count some names at the top. */
export function makeRoom({ readOnly }: RunnerOptions, name = 'room'): string {
  const room = `${readOnly?.room?.dir}/${name}`
  mkdirSync(room, { recursive: true, mode: 0o700 })
  return room
}

/**
 * Call this when a program has ended. What it has left would count against the next one, and may hold erased data.
 * The folder itself stays, because a sandbox may have mounted it.
 */
export async function emptyRoom({ dir, remove }: ReadRoom): Promise<void> {
  const spooled = listFolder(`${dir}/${SPOOL}/`)
  const folders = spooled.filter((entry) => lstatSync(entry, { throwIfNoEntry: false })?.isDirectory())
  const removeSpooled = async (): Promise<void> => {
    // The next program may be running, and could swap a folder for a link. So this descends into none.
    for (const entry of spooled) await unlink(entry).catch(() => {})
  }
  if (spooled.length > 0) setTimeout(removeSpooled, SPOOL_GRACE_MS).unref()
  for (const entry of [...folders, ...listFolder(`${dir}/room/`)]) await remove(entry)
}

function listFolder(folder: string): Buffer[] {
  if (!existsSync(folder)) return []
  chmodSync(folder, 0o700)
  return readdirSync(folder, 'buffer').map((name) => Buffer.concat([Buffer.from(folder), name]))
}
