import { spawnSync } from 'node:child_process'
import { existsSync, readFileSync } from 'node:fs'
import { release } from 'node:os'

const YAMA = '/proc/sys/kernel/yama/ptrace_scope'

/** Returns why a sandbox cannot trace its contract here, or null. It asks the machine, so that a broken launcher fails its tests. */
export function findTracingLack(): string | null {
  const [major = 0, minor = 0] = release().split('.').map(Number)
  if (process.arch !== 'x64' || major * 100 + minor < 513) return 'needs Linux 5.13 on x86-64'
  if (existsSync(YAMA) && Number(readFileSync(YAMA, 'utf8')) > 1) return 'Yama forbids tracing'
  const sandbox = ['--unshare-user', '--cap-add', 'CAP_SYS_ADMIN', '--ro-bind', '/', '/']
  return spawnSync('bwrap', [...sandbox, 'unshare', '--mount', 'true']).status === 0
    ? null
    : 'needs bubblewrap, with namespaces inside its sandbox'
}
