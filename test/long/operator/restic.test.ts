/** Backups with the real restic: the machine's own if it has one, which is often old, and that of conda-forge. */

import { spawn } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { copyFile, readdir, rm, writeFile } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { findInPath } from '../../../src/base/util/executable.ts'
import { PACKAGE_DIR } from '../../../src/base/util/package.ts'
import { HotPocketClient } from '../../../src/client/node.ts'
import { readBackupStatus } from '../../../src/operator/backup/record.ts'
import { Cluster } from '../../helpers/cluster.ts'
import { MAIN } from '../../helpers/node-process.ts'
import { findFreePort, HOST } from '../../helpers/ports.ts'
import { installTool } from '../../helpers/s3.ts'
import { NEEDS_CONDA } from '../../helpers/sqlite-builds.ts'
import { waitUntil } from '../../helpers/wait.ts'
import { finishCli } from '../../unit/cli/run-cli.ts'

vi.setConfig({ testTimeout: 2_400_000 })

const SLOW = { timeoutMs: 280_000 }
const CONTRACT = `import { serve } from './hp-contract.mjs'
serve(({ file }, { state }) => {
  if (file) state.set('count', state.get('count', 0) + 1)
  return state.get('count')
}, { mayUpload: () => true })`
const own = findInPath('restic')

/** Gives a shell in the cluster's folder, with a new repository. */
async function setUp({ dir: cwd }: Cluster, program: string | null) {
  const env = {
    PATH: `${program === null ? await installTool('restic') : dirname(program)}:${process.env.PATH}`,
    RESTIC_REPOSITORY: join(cwd, 'repository'),
    RESTIC_PASSWORD: 'not-a-real-password',
    RESTIC_CACHE_DIR: join(cwd, 'cache'),
    TZ: 'Asia/Tokyo'
  }
  const attempt = (line: string) => {
    const script = `set -eo pipefail; hp-p2p() { '${process.execPath}' '${MAIN}' "$@"; }; ${line}`
    return finishCli(spawn('bash', ['-c', script], { cwd, env, stdio: ['ignore', 'pipe', 'pipe'] }))
  }
  const run = async (line: string) => {
    const { code, out, err } = await attempt(line)
    expect(code, `${line}\n${err}`).toBe(0)
    return out.trim()
  }
  const list = async (): Promise<{ id: string; time: string }[]> => JSON.parse(await run('restic snapshots --json'))
  await run('restic init')
  return { env, attempt, run, list }
}

it('keeps fourteen nights in 1.5 times one backup, and restores the oldest', NEEDS_CONDA, async () => {
  const config = { reads: 'on', readtimeout: 60_000, unsignedinputs: 'off', binsettings: ['resident=true'] }
  const cluster = await Cluster.create({ nodes: 1, contract: 'switch.sh', config })
  const node = cluster.node(0)
  await writeFile(join(node.dir, 'bin/contract.mjs'), CONTRACT)
  await copyFile(join(PACKAGE_DIR, 'dist/sdk/contract.js'), join(node.dir, 'bin/hp-contract.mjs'))
  await writeFile(join(node.dir, 'bin/command'), 'exec node bin/contract.mjs\n')
  await cluster.startAll()
  const { run, list } = await setUp(cluster, own)
  const connect = async () => {
    const client = await HotPocketClient.connect(node.userUrl)
    onTestFinished(() => client.close())
    return client
  }
  const users = await Promise.all(Array.from({ length: 10 }, connect))
  const passDay = () => Promise.all(users.map((user) => user.upload(new File([randomBytes(300_000)], 'scan'), 'mine')))
  for (let day = 0; day < 30; day++) await passDay()
  const nights: { bytes: number; stateRoot: string; copy: string }[] = []
  // The fifteenth night pushes the first one out.
  while (nights.length < 15) {
    await passDay()
    nights.push(JSON.parse(await run(`hp-p2p backup ${node.dir} backups --keep 14 --restic --json`)))
  }
  const [snapshots, bytes] = [await list(), Number.parseInt(await run('du -sb repository'), 10)]
  const last = nights.at(-1)
  console.log(`14 snapshots take ${bytes} bytes, and the last backup ${last?.bytes}`)
  expect(snapshots.map(({ id }) => id.slice(0, 8))).toEqual(nights.slice(1).map(({ copy }) => copy.slice(-8)))
  expect(await readdir(join(cluster.dir, 'backups'))).toHaveLength(1)
  expect((await node.status())?.backup).toMatchObject({
    failure: null,
    copy: { last: { path: last?.copy }, failure: null }
  })

  await node.kill()
  await rm(node.dir, { recursive: true })
  const restored = await run(`restic dump ${snapshots[0]?.id} /node.hpb | hp-p2p restore - ${node.dir} --json`)
  expect(JSON.parse(restored).stateRoot).toBe(nights[1]?.stateRoot)
  await run(`hp-p2p forget-votes ${node.dir}`)
  await cluster.startAll()
  expect(await (await connect()).request('count', SLOW)).toBe(320)
  expect(bytes).toBeLessThan(1.5 * (last?.bytes ?? 0))
})

describe.for([...(own ? ['this machine'] : []), 'conda-forge'])('with the restic of %s', NEEDS_CONDA, (origin) => {
  const program = origin === 'conda-forge' ? null : own

  async function start() {
    const cluster = await Cluster.start({ nodes: 1, contract: 'counter' })
    await cluster.stopAll()
    const { dir } = cluster.node(0)
    return { dir, night: `hp-p2p backup ${dir} backups --keep 1 --restic`, ...(await setUp(cluster, program)) }
  }

  it('names each mistake, and loses no snapshot to one or to a damaged repository', async () => {
    const { dir, night, attempt, run, list } = await start()
    // Two backups begin differently, so only those beyond restic's largest chunk are sure to share a damaged one.
    await writeFile(join(dir, 'private'), randomBytes(24 * 1024 * 1024))
    await run(night)
    const before = await list()
    expect(Math.abs(Date.parse(before[0]?.time ?? '') - Date.now())).toBeLessThan(3_600_000)
    for (const [mistake, why] of [
      ['RESTIC_PASSWORD=other', 'wrong password'],
      ['RESTIC_PASSWORD=', 'none of RESTIC_PASSWORD'],
      ['RESTIC_REPOSITORY=mistyped', 'run `restic init`'],
      [`RESTIC_REPOSITORY=${dir}/repository`, 'is inside the node directory'],
      ['PATH=/nowhere', 'restic cannot be started'],
      ['for pack in repository/data/*/*; do chmod u+w $pack; shred -xn1 $pack; done;', 'does not read back']
    ] as const) {
      expect(await attempt(`${mistake} ${night}`)).toMatchObject({ code: 1, err: expect.stringContaining(why) })
      expect(readBackupStatus(dir).copy?.failure?.reason).toContain(why)
    }
    expect([await list(), await run('ls backups | wc -l')]).toEqual([before, '7'])
  })

  it("gets past the lock of a killed restic, and leaves others' snapshots alone", async () => {
    const { env, night, run, list } = await start()
    await run(`echo other | restic backup --stdin; ${night}`)
    const before = await list()
    const killed = spawn('restic', ['backup', '--stdin'], { env })
    const locks = join(env.RESTIC_REPOSITORY, 'locks')
    await waitUntil('the lock', async () => (await readdir(locks)).some((name) => name.length === 64))
    killed.kill('SIGKILL')
    await once(killed, 'close')
    await run(night)
    const after = await list()
    expect(after).toHaveLength(2)
    expect(before.filter(({ id }) => after.some((each) => each.id === id))).toEqual([
      expect.objectContaining({ paths: ['/stdin'] })
    ])
  })

  it('succeeds on an append-only server, and never shows the password in its URL', async () => {
    const { dir, env, night, attempt, run, list } = await start()
    await run(night)
    const address = `${HOST}:${await findFreePort()}`
    const words = `serve restic --config=/dev/null --append-only --user=olga --pass=hush --addr=${address}`.split(' ')
    const server = spawn(join(await installTool('rclone'), 'rclone'), [...words, env.RESTIC_REPOSITORY], {
      stdio: 'ignore'
    })
    onTestFinished(() => void server.kill())
    await waitUntil('the server', () => fetch(`http://${address}`).catch(() => null))
    const tryLogin = (password: string) =>
      attempt(`RESTIC_REPOSITORY=rest:http://olga:${password}@${address}/ ${night}`)
    const results = [await tryLogin('hush'), await tryLogin('hush-not')]
    expect(results).toMatchObject([{ code: 0, err: expect.stringContaining('older snapshots still') }, { code: 1 }])
    expect(JSON.stringify([results, readBackupStatus(dir)])).not.toContain('hush')
    expect(await list()).toHaveLength(2)
  })
})
