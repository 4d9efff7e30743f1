/** Two servers of the gallery are visited by their real clients, first bare and then on a network in which a node is killed. */
import { deepStrictEqual, ok } from 'node:assert'
import { execFile } from 'node:child_process'
import { createHash } from 'node:crypto'
import { mkdirSync, utimesSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { promisify } from 'node:util'
import { withBareProgram } from './bare.ts'
import { GalleryNetwork, type Unrest } from './network.ts'
import type { Place } from './run.ts'
import type { Site } from './site.ts'
import { PASSWORD, USER, type Visit } from './visit.ts'

const MIB = 2 ** 20
const COMMAND_TIMEOUT_MS = 600_000
/** Each client gets only these and an empty home, so it finds no proxy and no account of whoever runs the gallery. */
const ENVIRONMENT = {
  PATH: process.env.PATH,
  GIT_CONFIG_NOSYSTEM: '1',
  GIT_TERMINAL_PROMPT: '0',
  AWS_ACCESS_KEY_ID: PASSWORD,
  AWS_SECRET_ACCESS_KEY: PASSWORD,
  AWS_DEFAULT_REGION: 'us-east-1',
  AWS_EC2_METADATA_DISABLED: 'true'
}

/** A user's folder, and commands that run in it. They return their output, and throw if they fail. */
interface Shell {
  dir: string
  /** The machine is slow, so a client must not give up on a response. */
  isPatient: boolean
  run(command: string, ...args: string[]): Promise<string>
}

export interface ClientVisit extends Pick<Visit, 'name' | 'runtime' | 'tools' | 'departure'> {
  /** Throws unless the client gets all that it asks for. */
  drive(site: Site, shell: Shell): Promise<void>
}

/** Writes a file of an hour ago into the folder `work`. No compression shrinks it. */
function writeNoise(dir: string, name: string, bytes: number): void {
  const [path, date] = [join(dir, 'work', name), new Date(Date.now() - 3_600_000)]
  writeFileSync(path, createHash('shake256', { outputLength: bytes }).update(name).digest())
  utimesSync(path, date, date)
}

export const git: ClientVisit = {
  name: 'git',
  runtime: 'C, by CGI',
  tools: ['git', 'apt-get'],
  departure: 'maxbody, reads, timeout; no keepalives, kept packs or automatic gc',
  async drive(site, { dir, run }) {
    const urlOf = (node: number) => `${site.originOf(node).replace('//', `//${USER}:${PASSWORD}@`)}/git/project.git`
    const push = async (node: number) => {
      await run('git', '-C', 'work', 'add', '.')
      await run(
        'git',
        '-C',
        'work',
        '-c',
        `user.name=${USER}`,
        '-c',
        'user.email=ada@example.org',
        'commit',
        '-qm',
        'Edit'
      )
      await run('git', '-C', 'work', 'push', '--progress', urlOf(node), 'main')
    }
    await run('git', 'init', '--quiet', '--initial-branch=main', 'work')
    for (let file = 0; file < 320; file++) writeNoise(dir, `file-${file}`, MIB / 16)
    await push(3)
    await site.killNode(3)
    await site.settle()
    await run('git', 'clone', '--progress', urlOf(1), 'early')
    writeNoise(dir, 'without-a-node', 100)
    await push(0)
    await site.startNode(3)
    await site.settle()
    writeNoise(dir, 'after-its-return', 100)
    await push(3)
    await site.settle()
    await run('git', '-C', 'early', 'pull', '--ff-only', urlOf(2), 'main')
    await run('git', 'clone', '--progress', urlOf(3), 'late')
    for (const clone of ['early', 'late']) await run('diff', '-r', '--exclude=.git', 'work', clone)
  }
}

export const s3rver: ClientVisit = {
  name: 's3rver',
  runtime: 'Node.js',
  tools: ['npm', 'aws'],
  departure: 'maxbody',
  async drive(site, { dir, isPatient, run }) {
    const command = ['s3', 'sync', '--no-progress', ...(isPatient ? ['--cli-read-timeout', '0'] : [])]
    /** Returns the names of the files that were copied. */
    const sync = async (node: number, ...args: string[]) => {
      const output = await run('aws', '--endpoint-url', site.originOf(node), ...command, ...args)
      return output.match(/[^/\n]+$/gm) ?? []
    }
    for (let file = 0; file < 12; file++) writeNoise(dir, `file-${file}`, 100)
    // aws sends this one in parts of 8 MiB.
    writeNoise(dir, 'large', 20 * MIB)
    await sync(3, 'work', 's3://files')
    deepStrictEqual((await fetch(`${site.originOf(3)}/files/file-0`)).status, 403, 'a stranger can read a file')
    await site.killNode(3)
    await site.settle()
    await sync(1, 's3://files', 'early')
    await run('diff', '-r', 'work', 'early')
    // Only its time tells this edit, and S3 has whole seconds. The restart must not make the stored file look newer.
    await delay(2000)
    writeFileSync(join(dir, 'work/file-0'), 'e'.repeat(100))
    // With a fraction, the file would still look newer after an upload in the same second.
    const editedAt = Math.floor(Date.now() / 1000)
    utimesSync(join(dir, 'work/file-0'), editedAt, editedAt)
    await site.startNode(3)
    await site.settle()
    deepStrictEqual(await sync(3, 'work', 's3://files'), ['file-0'])
    await site.settle()
    deepStrictEqual(await sync(0, 'work', 's3://files'), [])
    deepStrictEqual(await sync(2, '--exact-timestamps', 's3://files', 'early'), ['file-0'])
    await sync(3, 's3://files', 'late')
    for (const copy of ['early', 'late']) await run('diff', '-r', 'work', copy)
  }
}

export const CLIENT_VISITS = [git, s3rver]

function openShell(dir: string, { onStep, timeout }: Omit<Place, 'writes'>): Shell {
  mkdirSync(join(dir, 'work'), { recursive: true })
  const options = { cwd: dir, env: { ...ENVIRONMENT, HOME: dir }, timeout: COMMAND_TIMEOUT_MS }
  const run = async (command: string, ...args: string[]) => {
    const { stdout } = await promisify(execFile)(command, args, options)
    onStep?.({ name: [command, ...args].join(' '), seen: 'done', error: null })
    return stdout
  }
  return { dir, isPatient: timeout !== undefined, run }
}

export const driveBare = (visit: ClientVisit, place: Omit<Place, 'writes'>): Promise<void> =>
  withBareProgram(place.project, join(place.dir, 'bare'), (site) =>
    visit.drive(site, openShell(join(place.dir, 'bare-user'), place))
  )

export function driveNetwork(visit: ClientVisit, place: Omit<Place, 'writes'>, nodes: number): Promise<Unrest> {
  return GalleryNetwork.with({ ...place, dir: join(place.dir, 'net'), nodes }, async (network) => {
    await visit.drive(network, openShell(join(place.dir, 'user'), place))
    ok(await network.hasOneState(), 'the nodes end with different states')
    return network.countUnrest()
  })
}
