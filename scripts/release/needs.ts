/** What steps need from the machine. */
import { spawnSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { PREVIOUS_RELEASE } from '../../test/helpers/old-release.ts'

/** `probe` is a shell command that succeeds in the checkout if the machine has it. */
export interface Need {
  what: string
  probe: string
}

export function findLacks(needs: Need[]): string[] {
  // With a socket as its input, bash reads ~/.bashrc, which is slow, and may find programs that a step does not.
  const options = { cwd: new URL('../../', import.meta.url), stdio: 'ignore' } as const
  return needs.filter(({ probe }) => spawnSync('bash', ['-c', probe], options).status !== 0).map(({ what }) => what)
}

export const program = (name: string): Need => ({ what: name, probe: `command -v ${name}` })
export const ROOT: Need = { what: 'root', probe: '[ "$(id -u)" = 0 ]' }
/** A command that root runs becomes the owner of its directory, and so would a test's process that calls one. */
export const OWN_CHECKOUT: Need = { what: 'a checkout that its user owns', probe: '[ -O . ]' }
export const SANDBOX: Need = { what: 'a working bubblewrap', probe: 'bwrap --unshare-all --ro-bind / / true' }
export const HISTORY: Need = { what: 'the git history', probe: `git cat-file -e ${PREVIOUS_RELEASE.commit}` }
export const COMMITTED: Need = { what: 'all changes committed', probe: 'git diff --quiet HEAD -- . ":!*.md"' }
export const MALLOC_DEBUG: Need = {
  what: 'glibc 2.34 or later',
  probe: 'LD_PRELOAD=libc_malloc_debug.so.0 grep -q malloc_debug /proc/self/maps'
}
const X64: Need = { what: 'x86-64', probe: '[ "$(uname -m)" = x86_64 ]' }
export const PYTHON = program('python3')
export const MICROMAMBA = program('micromamba')

const DEBIAN_PACKAGES = readFileSync(new URL('../../.ci/packages', import.meta.url), 'utf8').matchAll(
  /^(?:ci|long) +(\S+) +(\S+)/gm
)

/** Some files of the long tier need these. Such a file skips a test without them, and thereby fails. */
export const LONG_NEEDS = [
  X64,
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
