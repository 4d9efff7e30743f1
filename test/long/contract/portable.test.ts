import { execFile, spawnSync } from 'node:child_process'
import { existsSync, readFileSync, writeFileSync } from 'node:fs'
import { cp } from 'node:fs/promises'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { beforeAll, describe, expect, it } from 'vitest'
import type { DoctorReport } from '../../../src/operator/admin-api/index.ts'
import { checkOneChain } from '../../helpers/chain.ts'
import { Cluster, makeTempDir } from '../../helpers/cluster.ts'
import { MAIN, type NodeProcess } from '../../helpers/node-process.ts'
import { mountFoldingDisk, releaseDisk } from '../../helpers/small-disk.ts'
import { warningsOf } from '../../helpers/warnings.ts'
import { isAlive, until } from '../../unit/contract/helpers.ts'

const FORCED = ['env', 'HP_P2P_PORTABLE=1', 'HP_P2P_CFG_SANDBOX=off']
const WITHOUT_PROC = [
  'unshare',
  '--mount',
  'sh',
  '-c',
  'mount -t tmpfs none /proc && HP_P2P_CFG_SANDBOX=off exec "$@"',
  'sh'
]
const canHideProc = spawnSync(WITHOUT_PROC[0] as string, [...WITHOUT_PROC.slice(1), 'true']).status === 0
const [USUAL, PORTABLE, NO_PROC, FOLDING] = [0, 1, 2, 3]

const cluster = await Cluster.create({ contract: 'shell.sh', config: { reads: 'on' } })

/** Runs a command in the surroundings of a node, and returns what it prints. */
async function command({ launcher }: NodeProcess, ...args: string[]): Promise<string> {
  const [file = '', ...rest] = [...launcher, process.execPath, MAIN, ...args]
  const { stdout } = await promisify(execFile)(file, rest).catch((error: { stdout: string }) => error)
  return stdout
}

// Without root, ntfs-3g or Linux, a node keeps the portable way and does without its special surroundings.
describe('validators of Linux and of the portable way, one without /proc and one on a disk that folds case', () => {
  beforeAll(async () => {
    cluster.node(PORTABLE).launcher = FORCED
    cluster.node(NO_PROC).launcher = canHideProc ? WITHOUT_PROC : FORCED
    cluster.node(FOLDING).launcher = FORCED
    const { dir } = cluster.node(FOLDING)
    const kept = await makeTempDir()
    await cp(dir, kept, { recursive: true })
    if (mountFoldingDisk(dir, 512)) await cp(kept, dir, { recursive: true })
    await cluster.startAll()
    return async () => {
      await cluster.stopAll()
      releaseDisk(dir)
    }
  })

  it('hear each other on the party line', async () => {
    const script = "printf 'here\\n' >&4; head -n 16 <&3 | grep -c '^here$' | tee state/heard"
    expect(await (await cluster.connect(USUAL)).ask(script)).toBe('4\n')
  })

  it.for([PORTABLE, NO_PROC, FOLDING])('answer inputs and reads at node %i', async (index) => {
    const user = await cluster.connect(index)
    expect(await user.ask(`echo ${index} | tee state/last`)).toBe(`${index}\n`)
    await cluster.waitUntilSettled()
    expect((await user.client.readRaw('cat state/last')).text).toBe(`${index}\n`)
  })

  it('say what they lack in the log, the status and the doctor', async () => {
    const node = cluster.node(PORTABLE)
    const words = expect.stringMatching(/portable mode .*not isolated, and their memory and processes are only polled/)
    expect(node.warnings().map(({ msg }) => msg)).toContainEqual(words)
    expect(warningsOf(await node.status())).toContainEqual(words)
    const { checks } = JSON.parse(await command(node, 'doctor', node.dir, '--json')) as DoctorReport
    expect(checks).toContainEqual(expect.objectContaining({ name: 'sandbox', state: 'warning', found: words }))
    if (canHideProc) expect(cluster.node(NO_PROC).warnings()[0]?.msg).toMatch(/\/proc is not mounted.*nothing limits/)
  })

  it('take their contract with them when they are killed', async () => {
    const node = cluster.node(NO_PROC)
    const pids = join(node.dir, 'pids')
    writeFileSync(join(node.dir, 'slow'), '')
    const script = 'if rm slow 2>/dev/null; then sleep 600 & echo $$ $! >new; mv new pids; wait; fi; echo done'
    expect(await (await cluster.connect(USUAL)).ask(script)).toBe('done\n')
    await until(() => existsSync(pids))
    await node.kill()
    await until(() => !readFileSync(pids, 'utf8').split(' ').map(Number).some(isAlive))
    expect(await command(node, 'stop', node.dir)).toMatch(/^No node runs/)
    await node.start()
    await cluster.waitUntilReady()
  })

  it('obey `stop`, also beside a copy of their pid file, and leave one chain and one state', async () => {
    await cluster.waitUntilSettled()
    const node = cluster.node(NO_PROC)
    const copy = await makeTempDir()
    for (const path of ['cfg', 'hist/node.pid']) await cp(join(node.dir, path), join(copy, path), { recursive: true })
    expect(await command(node, 'stop', copy)).toMatch(/^No node runs/)
    expect(await command(node, 'stop', node.dir)).toMatch(/has stopped/)
    expect(await node.exited).toBe('exit code 0')
    await cluster.stopAll()
    expect((await checkOneChain(cluster.nodes)).state.get('heard')).toBe('4\n')
  })
})
