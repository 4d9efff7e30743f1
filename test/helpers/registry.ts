import { execFile } from 'node:child_process'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { needs } from './needs.js'

// With the usual cache, npm answers also when it cannot reach the registry.
const cache = await mkdtemp(join(tmpdir(), 'hp-npm-'))
const asking = promisify(execFile)('npm', ['view', '--fetch-retries=0', '--cache', cache, 'koffi', 'name'], {
  cwd: cache
}).finally(() => rm(cache, { recursive: true, force: true }))

/** For tests that install packages. Without a registry, npm would retry for many minutes. */
export const NEEDS_REGISTRY = needs("npm's registry", await asking.then(Boolean, () => false))
