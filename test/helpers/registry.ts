import { execFile } from 'node:child_process'
import { tmpdir } from 'node:os'
import { promisify } from 'node:util'
import { needs } from './needs.js'

const asking = promisify(execFile)('npm', ['view', '--fetch-retries=0', 'koffi', 'name'], { cwd: tmpdir() })

/** For tests that install packages. Without a registry, npm would retry for many minutes. */
export const NEEDS_REGISTRY = needs("npm's registry", await asking.then(Boolean, () => false))
