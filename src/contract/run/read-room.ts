/** The folder on the disk in which the http adapter's sandboxed reads keep their copy of a state too large for /tmp. */
import { chmodSync, existsSync, mkdirSync, readdirSync } from 'node:fs'
import type { Execution, ReadRoom, RunnerOptions } from '../types.js'
import { adapterOf } from './agreed-world.js'

export const hasRoom = ({ program }: Execution, options: RunnerOptions): boolean =>
  options.readOnly?.room !== undefined && adapterOf(program ?? options) === 'http'

/** The program gets a folder within `room.dir`, because `DiskUsage` does not count some names at the top. */
export function makeRoom({ readOnly }: RunnerOptions): string {
  const room = `${readOnly?.room?.dir}/room`
  mkdirSync(room, { recursive: true, mode: 0o700 })
  return room
}

/**
 * Call this when a program has ended. What it has left would count against the next one, and may hold erased data.
 * The folder itself stays, because a sandbox may have mounted it.
 */
export async function emptyRoom({ dir, remove }: ReadRoom): Promise<void> {
  const room = Buffer.from(`${dir}/room/`)
  if (!existsSync(room)) return
  chmodSync(room, 0o700)
  for (const name of readdirSync(room, 'buffer')) await remove(Buffer.concat([room, name]))
}
