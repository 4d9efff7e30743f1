/** The folder on the disk in which the http adapter's sandboxed reads keep their copy of a state too large for /tmp. */
import { mkdirSync } from 'node:fs'
import type { Execution, RunnerOptions } from '../types.js'
import { adapterOf } from './agreed-world.js'

export const hasRoom = ({ program }: Execution, options: RunnerOptions): boolean =>
  options.readOnly?.roomDir !== undefined && adapterOf(program ?? options) === 'http'

/** The program gets a folder within `roomDir`, because `DiskUsage` does not count some names at the top. */
export function makeRoom({ readOnly }: RunnerOptions): string {
  const room = `${readOnly?.roomDir}/room`
  mkdirSync(room, { recursive: true, mode: 0o700 })
  return room
}
