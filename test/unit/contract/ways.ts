import { bindLibc, loadLibc } from '../../../src/base/system/libc.ts'
import { listProcesses } from '../../../src/contract/posix-fallback/ps.ts'
import { modelMacLibrary } from '../../helpers/macos-libc.ts'
import { NEEDS_LINUX, skipFor } from '../../helpers/needs.ts'
import { findSandboxLack } from '../../helpers/sandbox-lack.ts'
import type { TestOptions } from './helpers.ts'

export interface Way {
  name: string
  needs: ReturnType<typeof skipFor>
  options: () => TestOptions
  isSandboxed: boolean
  /** True if this way counts processes with a ps that does not work here. */
  lacksPs: boolean
}

const LINUX = { needs: NEEDS_LINUX, isSandboxed: false, lacksPs: false }
const SANDBOX = { needs: skipFor(await findSandboxLack()), isSandboxed: true, lacksPs: false }
const PORTABLE = { isSandboxed: false, lacksPs: (await listProcesses()) === null }
const ON = { sandbox: { mode: 'on' } } as const

function withoutLauncher(): TestOptions {
  const { createProgram: _, ...libc } = loadLibc()
  return { libc }
}

/** Every way of starting a contract. */
export const WAYS: Way[] = [
  { ...SANDBOX, name: 'the launcher in a sandbox', options: () => ON },
  { ...LINUX, name: 'the launcher', options: () => ({}) },
  { ...SANDBOX, name: 'the direct start in a sandbox', options: () => ({ ...ON, ...withoutLauncher() }) },
  { ...LINUX, name: 'the direct start', options: withoutLauncher },
  { ...PORTABLE, name: 'the portable way', needs: {}, options: () => ({ isPortable: true }) },
  {
    ...PORTABLE,
    name: 'the portable way on a model of macOS',
    needs: skipFor(process.platform === 'linux' ? null : 'needs Linux'),
    options: () => ({ isPortable: true, libc: bindLibc(modelMacLibrary(), true) })
  }
]
