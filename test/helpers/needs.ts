import { spawnSync } from 'node:child_process'
import { existsSync } from 'node:fs'
import type { TestOptions } from 'vitest'
import { usesLinux } from '../../src/base/system/platform.ts'

declare module 'vitest' {
  interface TaskMeta {
    /** Why this machine cannot run the test. */
    lack?: string
  }
}

/** Options that skip a test or a group if `lack` is not null. Unlike `skipIf`, they give the run's summary the reason. */
export function skipFor(lack: string | null): Pick<TestOptions, 'skip' | 'meta'> {
  return lack === null ? {} : { skip: true, meta: { lack } }
}

/** Options that skip a test or a group unless the machine has `what`. */
export function needs(what: string, isThere: boolean): Pick<TestOptions, 'skip' | 'meta'> {
  return skipFor(isThere ? null : `needs ${what}`)
}

/** A Mac has a placeholder there, which exists and fails. */
export const HAS_PYTHON = spawnSync('/usr/bin/python3', ['--version']).status === 0
export const NEEDS_PYTHON = needs('python3', HAS_PYTHON)
export const NEEDS_CC = needs('cc', spawnSync('cc', ['--version']).status === 0)
/** For tests of what only Linux has, such as /proc, inotify, namespaces or a second loopback address. */
export const NEEDS_LINUX = needs('Linux', usesLinux())

/** A program that does nothing. macOS has it only in /usr/bin, and some Linux systems only in /bin. */
export const TRUE = existsSync('/usr/bin/true') ? '/usr/bin/true' : '/bin/true'
