/** Backups that leave the machine, with the real age, the real rclone and an S3 server. */
import { spawn } from 'node:child_process'
import { readdir, readFile, rm, writeFile } from 'node:fs/promises'
import { createServer, request } from 'node:http'
import { join } from 'node:path'
import { expect, it, onTestFinished, vi } from 'vitest'
import { callJson } from '../../helpers/call-cli.ts'
import { Cluster } from '../../helpers/cluster.ts'
import { MAIN } from '../../helpers/node-process.ts'
import { findFreePort, HOST } from '../../helpers/ports.ts'
import { describeRemote, installTool, S3_KEY, S3Server } from '../../helpers/s3.ts'
import { NEEDS_USERS } from '../../helpers/shared-machine.ts'
import { NEEDS_CONDA } from '../../helpers/sqlite-builds.ts'
import { finishCli } from '../../unit/cli/run-cli.ts'

vi.setConfig({ testTimeout: 600_000 })

const BACKUP = '--keep 2 --recipients-file recipients.txt --copy-to offsite:bucket/shop'

/** Gives a shell in the cluster's folder, in which an operator has made a key and set up a remote. */
async function setUp(cluster: Cluster) {
  const s3 = await S3Server.start(join(cluster.dir, 's3'))
  const tools = [await installTool('rclone'), await installTool('age')]
  const env = {
    PATH: [...tools, process.env.PATH].join(':'),
    RCLONE_CONFIG: join(cluster.dir, 'rclone.conf'),
    // rclone would otherwise try for minutes to reach a server that is down.
    RCLONE_LOW_LEVEL_RETRIES: '1'
  }
  const attempt = (line: string) => {
    const script = `set -eo pipefail; hp-p2p() { '${process.execPath}' '${MAIN}' "$@"; }; ${line}`
    return finishCli(spawn('bash', ['-c', script], { cwd: cluster.dir, env, stdio: ['ignore', 'pipe', 'pipe'] }))
  }
  const run = async (line: string) => {
    const { code, out, err } = await attempt(line)
    expect(code, `${line}\n${err}`).toBe(0)
    return out.trim()
  }
  await writeFile(env.RCLONE_CONFIG, describeRemote(s3.port))
  await run('age-keygen -o key.txt; age-keygen -y key.txt > recipients.txt')
  const listThere = async () => (await readdir(join(s3.folder, 'bucket/shop'))).sort()
  return { s3, attempt, run, listThere }
}

it('restores a whole network from the encrypted backups that rclone has put on S3', NEEDS_CONDA, async () => {
  const cluster = await Cluster.start({ nodes: 4, contract: 'counter' })
  const { s3, run, listThere } = await setUp(cluster)
  const user = await cluster.connect(0)
  for (const total of [7, 14]) {
    expect(await user.ask('add 7\n')).toBe(`${total}\n`)
    await cluster.waitUntilSettled()
    for (const { dir } of cluster.nodes) await run(`hp-p2p backup ${dir} ${dir}-backups ${BACKUP}`)
  }
  const names = await listThere()
  expect(names).toHaveLength(8)
  for (const name of names)
    expect((await readFile(join(s3.folder, 'bucket/shop', name))).includes('seckey')).toBe(false)

  for (const node of cluster.nodes) await node.kill()
  for (const { dir } of cluster.nodes) for (const lost of [dir, `${dir}-backups`]) await rm(lost, { recursive: true })
  for (const { dir, publicKey } of cluster.nodes) {
    const newest = names.findLast((name) => name.includes(`-${publicKey.slice(0, 8)}.`))
    await run(`rclone cat offsite:bucket/shop/${newest} | hp-p2p restore - ${dir} --identity key.txt`)
  }
  await cluster.launchAll()
  await cluster.waitForSeq(await cluster.newestSeq())
  await cluster.stopAll()
  for (const { dir } of cluster.nodes) await callJson(['forget-votes', dir])
  await cluster.startAll()
  expect(await (await cluster.connect(3)).ask('add 1\n')).toBe('15\n')
  // The new machine's first backup leaves the last one of the lost machine there.
  await run(`hp-p2p backup ${cluster.node(0).dir} backups ${BACKUP}`)
  expect((await listThere()).filter((name) => names.includes(name))).toHaveLength(7)
})

it('deletes nothing while S3 is down or refuses, says so, and makes up for it', NEEDS_CONDA, async () => {
  const cluster = await Cluster.start({ nodes: 1, contract: 'counter' })
  const { s3, attempt, run, listThere } = await setUp(cluster)
  const node = cluster.node(0)
  const backUp = `hp-p2p backup ${node.dir} backups ${BACKUP}`
  const listHere = async () => (await readdir(join(cluster.dir, 'backups'))).sort()
  expect(await run(backUp)).toMatch(/^copy +offsite:bucket\/shop\/\d{8}T/m)
  const [first] = await listThere()

  await s3.stop()
  expect(await attempt(backUp)).toMatchObject({ code: 1, err: expect.stringContaining('connection refused') })
  await s3.start()
  const wrong = `offsite,secret_access_key=wrong-${S3_KEY.secret}:`
  const refused = await attempt(backUp.replace('offsite:', wrong))
  expect(refused).toMatchObject({ code: 1, err: expect.stringContaining('403') })
  const status = await run(`hp-p2p status ${node.dir}`)
  expect(refused.err + status).not.toContain(S3_KEY.secret)
  const here = await listHere()
  expect([here.length, await listThere()]).toEqual([3, [first]])
  expect((await node.status())?.backup).toMatchObject({
    last: { path: expect.stringContaining(here[2] as string) },
    failure: null,
    copy: { last: { path: `offsite:bucket/shop/${first}` }, failure: { reason: expect.stringContaining('403') } }
  })
  expect((await attempt(`hp-p2p doctor ${node.dir}`)).out).toMatch(/^warning +backup copy/m)
  // rclone then succeeds without sending anything.
  expect((await attempt(`RCLONE_DRY_RUN=true ${backUp}`)).code).toBe(1)

  const missed = (await listHere()).at(-1)
  await node.stop()
  await run(backUp)
  expect([await listHere(), await listThere()]).toEqual(Array(2).fill([missed, expect.any(String)]))
})

it('needs no right to create buckets, and says when a bucket is missing', NEEDS_CONDA, async () => {
  const cluster = await Cluster.start({ nodes: 1, contract: 'counter' })
  await cluster.stopAll()
  const { s3, attempt, listThere } = await setUp(cluster)
  let mayCreate = false
  const policy = createServer((asked, answer) => {
    const { method, url: path = '', headers } = asked
    if (method === 'PUT' && /^\/\w+\/?$/.test(path) && !mayCreate)
      return void answer.writeHead(403).end('<Error><Code>AccessDenied</Code></Error>')
    const passed = request({ host: HOST, port: s3.port, method, path, headers })
    asked.pipe(passed).on('response', (got) => got.pipe(answer.writeHead(got.statusCode ?? 500, got.headers)))
    passed.on('error', () => answer.destroy())
  })
  const port = await findFreePort()
  policy.listen(port, HOST)
  onTestFinished(() => void policy.close())
  await writeFile(join(cluster.dir, 'rclone.conf'), describeRemote(port))
  const backUp = (bucket: string) =>
    attempt(`hp-p2p backup ${cluster.node(0).dir} backups ${BACKUP.replace('bucket', bucket)}`)
  expect(await backUp('bucket')).toMatchObject({ code: 0, err: expect.not.stringContaining('created') })
  expect(await listThere()).toHaveLength(1)
  expect(await backUp('buckit')).toMatchObject({ code: 1, err: expect.stringContaining('the bucket does not exist') })
  mayCreate = true
  expect(await backUp('buckit')).toMatchObject({ code: 0, err: expect.stringContaining('has been created') })
})

it('writes what age opens, and opens what age has written', NEEDS_CONDA, async () => {
  const cluster = await Cluster.start({ nodes: 1, contract: 'counter' })
  const { attempt, run } = await setUp(cluster)
  const { dir } = cluster.node(0)
  await (await cluster.connect(0)).ask('add 7\n')
  await cluster.stopAll()
  await run(`head -c 5000000 /dev/urandom > ${dir}/private; age-keygen -pq -o pq.txt; age-keygen -o other.txt`)
  await run(`hp-p2p backup ${dir} clear.hpb; hp-p2p backup ${dir} - --recipient "$(age-keygen -y pq.txt)" > pq.age`)
  await run(`hp-p2p backup ${dir} own.age --recipients-file recipients.txt`)
  for (const name of ['own', 'pq']) {
    await run(`age -d -i key.txt -i pq.txt ${name}.age | hp-p2p restore - by-age-${name}`)
    await run(`cmp by-age-${name}/private ${dir}/private`)
  }
  await run('age -R recipients.txt -o theirs.age clear.hpb; age -a -R recipients.txt -o armored.age clear.hpb')
  const paths = await run('hp-p2p query clear.hpb --paths --json')
  for (const name of ['theirs', 'armored', 'pq']) {
    await run(
      `hp-p2p restore ${name}.age ${name} --identity pq.txt --identity key.txt; cmp ${name}/private ${dir}/private`
    )
    expect(await run(`cat key.txt pq.txt | hp-p2p query ${name}.age --paths --json --identity -`)).toBe(paths)
  }
  for (const [line, why] of [
    ['hp-p2p restore own.age new', 'as in --identity key.txt'],
    ['hp-p2p query theirs.age --paths --identity other.txt', 'is encrypted to keys other than'],
    ['head -c 3000000 own.age | hp-p2p restore - new --identity key.txt', 'altered or cut short'],
    ['hp-p2p ledger verify own.age', '`hp-p2p restore` reads it'],
    [`hp-p2p backup ${dir} backups --keep 2 --copy-to offsite:bucket`, 'only encrypted backups']
  ] as const)
    expect(await attempt(line)).toMatchObject({ code: expect.toBeOneOf([1, 2]), err: expect.stringContaining(why) })
  expect(await readdir(cluster.dir)).not.toContainEqual(expect.stringMatching(/^(new|backups)/))
})

it('keeps no backups below a disk that is not mounted', NEEDS_USERS, async () => {
  const cluster = await Cluster.start({ nodes: 1, contract: 'counter' })
  await cluster.stopAll()
  const { dir } = cluster.node(0)
  const backUp = (before: string, folder: string) => {
    const words = [process.execPath, MAIN, 'backup', dir, folder, '--keep', '2']
    const script = `mkdir -p disk listed; ${before}; exec "$@"`
    return finishCli(spawn('unshare', ['--mount', 'sh', '-ec', script, 'sh', ...words], { cwd: cluster.dir }))
  }
  const refusal = { code: 1, err: expect.stringContaining('no disk is mounted at') }
  const mount = (point: string) => `mount -t tmpfs none ${point}`
  const list = 'echo "LABEL=b $PWD/listed/ ext4 nofail 0 2" > fstab; mount --bind fstab /etc/fstab'
  for (const folder of ['disk', 'disk/shop']) {
    expect(await backUp(mount('disk'), folder)).toMatchObject({ code: 0 })
    expect(await backUp(':', folder)).toMatchObject(refusal)
  }
  expect(await backUp(list, 'listed/shop')).toMatchObject(refusal)
  expect([await readdir(join(cluster.dir, 'disk')), await readdir(join(cluster.dir, 'listed'))]).toEqual([[], []])
  expect(await backUp(`${list}; ${mount('listed')}`, 'listed/shop')).toMatchObject({ code: 0 })
  expect(await backUp(`rm ${dir}/hist/backup-disks`, 'disk/shop')).toMatchObject({ code: 0 })
  expect(await backUp(list, 'new/folders/as/ever')).toMatchObject({ code: 0 })
})
