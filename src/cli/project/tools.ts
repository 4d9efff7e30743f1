/** A Mac has placeholders for its developer tools, which exist and fail until the real ones are installed. */

import { spawnSync } from 'node:child_process'
import { basename } from 'node:path'
import { findInPath } from '../../base/util/executable.ts'

/** All of these know `--version`. Other tools, such as go and sh, may fail on it although they work. */
const APPLE_TOOLS = ['cc', 'c++', 'clang', 'clang++', 'gcc', 'g++', 'make', 'git', 'python3']
const PROBE_MS = 10_000

/** @param tool a name on the PATH, or a path */
export function isPlaceholder(tool: string): boolean {
  const name = basename(tool)
  if (!APPLE_TOOLS.includes(name) || ![name, `/usr/bin/${name}`].includes(tool)) return false
  const { status } = spawnSync(tool, ['--version'], { stdio: 'ignore', timeout: PROBE_MS })
  return status !== null && status !== 0
}

export const hasTool = async (name: string): Promise<boolean> => findInPath(name) !== null && !isPlaceholder(name)
