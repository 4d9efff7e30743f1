import { spawnSync } from 'node:child_process'
import { chmodSync, closeSync, cpSync, openSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { constants } from 'node:os'
import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { compareBuilt } from '../../scripts/compare-built.ts'
import { PREBUILT as HELPERS } from '../../src/adapters/stdio/prebuilt.ts'
import { decodeReport, encodeSetup } from '../../src/contract/launcher/protocol.ts'
import { makeTempDir } from '../helpers/cluster.ts'
import { needs } from '../helpers/needs.ts'
import { writeTree } from '../helpers/trees.ts'

const PREBUILT = 'src/contract/native/prebuilt'
const HAS_QEMU = spawnSync('qemu-aarch64', ['--version']).status === 0

async function writeHelper(name: string): Promise<string> {
  const path = join(await makeTempDir(), name)
  writeFileSync(path, HELPERS[name] ?? '', { encoding: 'base64', mode: 0o755 })
  return path
}

it(
  "the adapter's library needs only the C library's symbols",
  needs('Linux', process.platform === 'linux'),
  async () => {
    const env = { LD_BIND_NOW: '1', LD_PRELOAD: await writeHelper(`entropy-${process.arch}`) }
    expect(spawnSync('/bin/true', { env, encoding: 'utf8' })).toMatchObject({ status: 0, stderr: '' })
  }
)

describe('the prebuilt programs', () => {
  it('are in dist as they are in src', () => {
    const read = (folder: string) => readdirSync(folder).map((name) => [name, readFileSync(join(folder, name))])
    expect(read(PREBUILT)).toHaveLength(4)
    expect(read('dist/native/prebuilt')).toEqual(read(PREBUILT))
  })

  it('fail the check if one is altered, missing or foreign', async () => {
    const built = new Map(['altered', 'missing', 'sound'].map((name) => [name, Buffer.from(name)]))
    const folder = writeTree(await makeTempDir(), { altered: 'Altered', sound: 'sound', foreign: '' })
    expect(compareBuilt(folder, built)).toEqual({
      lines: ['DIFFERS   altered', 'MISSING   missing', expect.stringMatching(/^equal +sound/), 'NO SOURCE foreign'],
      isEqual: false
    })
  })
})

// qemu-user has no ptrace(2), no seccomp filters, and no processes that share their memory. Each program runs up to its
// first use of those, and must then fail in its regular way.
describe('the programs for ARM64 under qemu', needs('qemu-aarch64', HAS_QEMU), () => {
  async function emulate(name: string, args: string[], fds: number[] = []) {
    const program = join(await makeTempDir(), name)
    cpSync(join(PREBUILT, `${name}-linux-arm64`), program)
    chmodSync(program, 0o755)
    const options = { stdio: ['ignore', 'ignore', 'pipe', ...fds] as ('ignore' | 'pipe' | number)[] }
    const { status, stderr } = spawnSync('qemu-aarch64', ['-strace', program, ...args], options)
    return { status, trace: stderr.toString() }
  }

  it.each([
    ['unconfined', /prctl\((36|PR_SET_CHILD_SUBREAPER),/],
    ['single-use', /"\/proc\/self\/mountinfo"/]
  ] as const)('the launcher reads its setup for the mode %s, and reports the call that fails', async (mode, call) => {
    const dir = await makeTempDir()
    const none = new Uint8Array()
    const setup = { mode, hasOwnNetwork: false, limits: [], interpreter: null, dir, tmpBytes: 1, env: { A: 'b' } }
    writeFileSync(join(dir, 'setup'), Buffer.concat(encodeSetup({ ...setup, filters: [none, none, none] })))
    const fds = [openSync('/dev/null', 'r'), openSync(join(dir, 'reports'), 'w'), openSync(join(dir, 'setup'), 'r')]
    const { status, trace } = await emulate('launcher', ['/bin/true'], fds)
    for (const fd of fds) closeSync(fd)
    expect(trace).toMatch(call)
    expect(decodeReport(readFileSync(join(dir, 'reports')), 0)).toEqual({
      kind: 'failed',
      value: constants.errno.EINVAL
    })
    expect(status).toBe(1)
  })

  it('the write guard starts a command with its limit, as in a ledger', async () => {
    const words = [await writeHelper('write-guard-arm64'), 'off', '', '', '0', '7', 'sh', '-c', 'ulimit -t']
    expect(String(spawnSync('qemu-aarch64', words).stdout)).toBe('7\n')
  })

  it('the tracer reads its settings, uses up process ids, and says that it cannot trace', async () => {
    const sparePids = 3
    const { status, trace } = await emulate('tracer', [
      ...[3, 0, 1, 1, 1, 1, sparePids, 1, 1, 0, 1, 1, 1].map(String),
      '/bin/true'
    ])
    expect(trace.match(/exit_group\(0\)/g)).toHaveLength(sparePids)
    expect(trace).toMatch(/ptrace\(/)
    expect(status).toBe(125)
  })
})
