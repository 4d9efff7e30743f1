/** What steps need from the machine. */
import { readFileSync } from 'node:fs'
import { PREVIOUS_RELEASE } from '../../test/helpers/old-release.ts'
import type { Need } from './runner.ts'

export const program = (name: string): Need => ({ what: name, probe: `command -v ${name}` })
export const ROOT: Need = { what: 'root', probe: '[ "$(id -u)" = 0 ]' }
/** A command that root runs becomes the owner of its directory, and so would a test's process that calls one. */
const OWN_CHECKOUT: Need = { what: 'a checkout that its user owns', probe: '[ -O . ]' }
export const SANDBOX: Need = { what: 'a working bubblewrap', probe: 'bwrap --unshare-all --ro-bind / / true' }
export const HISTORY: Need = { what: 'the git history', probe: `git cat-file -e ${PREVIOUS_RELEASE.commit}` }
export const COMMITTED: Need = { what: 'all changes committed', probe: 'git diff --quiet HEAD -- . ":!*.md"' }
export const MALLOC_DEBUG: Need = {
  what: 'glibc 2.34 or later',
  probe: 'LD_PRELOAD=libc_malloc_debug.so.0 grep -q malloc_debug /proc/self/maps'
}
export const CGROUP_V1: Need = { what: 'cgroup v1', probe: '[ -e /sys/fs/cgroup/memory ]' }
export const X64: Need = { what: 'x86-64', probe: '[ "$(uname -m)" = x86_64 ]' }
export const PYTHON = program('python3')
export const MICROMAMBA = program('micromamba')

const DEBIAN_PACKAGES = readFileSync(new URL('../../.ci/packages', import.meta.url), 'utf8').matchAll(
  /^(?:ci|long) +(\S+) +(\S+)/gm
)

export const LONG_NEEDS = [
  ROOT,
  OWN_CHECKOUT,
  SANDBOX,
  HISTORY,
  MICROMAMBA,
  ...[...DEBIAN_PACKAGES].map(
    ([, what = '', sign = '']): Need => ({
      what,
      probe: `${sign.startsWith('/') ? 'compgen -G' : 'command -v'} '${sign}'`
    })
  )
]
