import { generateKeyPairSync } from 'node:crypto'
import { existsSync } from 'node:fs'
import { mkdir, mkdtemp, readFile, rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { describe, expect, it, onTestFinished } from 'vitest'
import { createKeyPair } from '../../../../src/base/crypto/index.ts'
import { secretRecords } from '../../../../src/cli/container/kubernetes.ts'
import { type Preparation, prepareVolume } from '../../../../src/cli/container/prepare.ts'
import { type Entry, fileRecords } from '../../../../src/cli/container/records.ts'
import { CliError } from '../../../../src/cli/errors.ts'
import { createContractDir, loadConfig } from '../../../../src/config/index.ts'
import { answerProbe, PATIENCE_S } from '../../../../src/operator/admin-api/health.ts'
import { quickDir } from '../../../helpers/quick-dir.ts'

const NAMES = ['a', 'b']
const [FOUNDER, ...OTHERS] = NAMES as [string, ...string[]]

/** Containers with real volumes. Their nodes do not run: a prepared one counts as started, and as having voted. */
class Containers {
  readonly root: string
  readonly running = new Set<string>()
  /** Each start on a new directory. `votesAtOnce` is false if the node takes its journal for lost. */
  readonly firstStarts: { name: string; key: string; founded: boolean; votesAtOnce: boolean }[] = []
  /** The step at which a container is killed, counted over all of them. */
  killAt = Number.POSITIVE_INFINITY
  steps = 0
  readonly #made = new Map<string, { founded: boolean; votesAtOnce: boolean }>()

  private constructor(root: string) {
    this.root = root
  }

  static async make(): Promise<Containers> {
    const root = await mkdtemp(join(quickDir(), 'hp-containers-'))
    onTestFinished(() => rm(root, { recursive: true }))
    for (const name of ['shared', ...NAMES.map((each) => `key-${each}`)]) await mkdir(join(root, name))
    return new Containers(root)
  }

  dirOf = (name: string) => join(this.root, `data-${name}`, 'node')
  keyOf = (name: string) => join(this.root, `key-${name}`, 'seckey')

  async #step<T>(work: () => Promise<T>): Promise<T> {
    const mayDie = () => {
      if (this.steps++ === this.killAt) throw new CliError('killed')
    }
    mayDie()
    const result = await work()
    mayDie()
    return result
  }

  planOf(name: string): Preparation {
    const real = fileRecords(this.keyOf(name), join(this.root, 'shared'))
    const mortal = (entry: Entry): Entry => ({
      place: entry.place,
      read: () => entry.read(),
      create: (text) => this.#step(() => entry.create(text)),
      replace: (text) => this.#step(() => entry.replace(text)),
      remove: () => this.#step(() => entry.remove())
    })
    const make = async (draft: string, founded: boolean, votesAtOnce: boolean) => {
      await this.#step(() => createContractDir(draft))
      this.#made.set(name, { founded, votesAtOnce })
    }
    return {
      dir: this.dirOf(name),
      name,
      founders: NAMES,
      keyFile: this.keyOf(name),
      records: { key: mortal(real.key), unused: (each) => mortal(real.unused(each)) },
      siblings: NAMES.filter((each) => each !== name).map((each) => `${each}:22860`),
      found: (draft) => make(draft, true, true),
      join: async (draft, { isUnused }) => {
        if (this.running.size === 0) throw new Error('nobody answers')
        await make(draft, false, isUnused)
      },
      say: () => {},
      wait: (why) => Promise.reject(new CliError(`waits: ${why}`))
    }
  }

  /** Starts each container a few times, as a restart policy does. */
  async up(names = NAMES, afterKill?: (name: string) => Promise<void>): Promise<void> {
    for (const name of [...names, ...names, ...names]) {
      if (this.running.has(name)) continue
      const failure = await prepareVolume(this.planOf(name)).catch((error: Error) => error.message)
      if (failure === 'killed') await afterKill?.(name)
      else if (failure !== undefined) expect(failure).toMatch(/^waits/)
      else await this.#start(name)
    }
  }

  async #start(name: string): Promise<void> {
    const made = this.#made.get(name)
    const { keys } = await loadConfig(this.dirOf(name), { checkFiles: false })
    if (made !== undefined) this.firstStarts.push({ name, key: keys.publicKey, ...made })
    this.#made.delete(name)
    this.running.add(name)
  }

  /** Empties volumes, such as `data-a`, after it has stopped all containers. */
  async empty(...volumes: string[]): Promise<void> {
    this.running.clear()
    for (const volume of volumes) await this.emptyOne(volume)
  }

  async emptyOne(volume: string): Promise<void> {
    await rm(join(this.root, volume), { recursive: true, force: true })
    await mkdir(join(this.root, volume))
  }
}

async function founded(): Promise<Containers> {
  const containers = await Containers.make()
  await containers.up()
  containers.firstStarts.length = 0
  return containers
}

describe('the volume of a container', () => {
  it('gets one network of all keys, wherever the founding is killed, even if that empties the volume', async () => {
    const whole = await Containers.make()
    await whole.up()
    for (let killAt = 0; killAt < whole.steps; killAt++) {
      const containers = await Containers.make()
      containers.killAt = killAt
      await containers.up(NAMES, (name) => containers.emptyOne(killAt % 2 === 0 ? `data-${name}` : 'nothing'))
      const { firstStarts } = containers
      expect(firstStarts.map(({ name, founded, votesAtOnce }) => [name, founded, votesAtOnce]).sort()).toEqual(
        NAMES.map((name) => [name, name === FOUNDER, true])
      )
      const { consensus } = await loadConfig(containers.dirOf(FOUNDER), { checkFiles: false })
      expect([...consensus.unl].sort()).toEqual(firstStarts.map(({ key }) => key).sort())
    }
  })

  it.each([
    ["the founder's data", ['data-a']],
    ["all of the founder's, and the shared volume", ['data-a', 'key-a', 'shared']],
    ['all data', NAMES.map((name) => `data-${name}`)],
    ['everything but one key', [...NAMES.map((name) => `data-${name}`), 'key-a', 'shared']]
  ])('founds no second network after the loss of %s', async (_, volumes) => {
    const containers = await founded()
    await containers.empty(...volumes)
    await containers.up(NAMES.filter((name) => volumes.includes(`data-${name}`)))
    expect(containers.firstStarts).toEqual([])
  })

  it.each([FOUNDER, OTHERS[0] as string])('lets %s come back with its key, but not vote at once', async (name) => {
    const containers = await founded()
    const { keys } = await loadConfig(containers.dirOf(name), { checkFiles: false })
    await containers.empty(`data-${name}`)
    await containers.up()
    expect(containers.firstStarts).toEqual([{ name, key: keys.publicKey, founded: false, votesAtOnce: false }])
  })

  it('is prepared by only one of two containers at once', async () => {
    const containers = await Containers.make()
    await containers.up(OTHERS)
    const plan = containers.planOf(FOUNDER)
    const found = async (draft: string) => {
      await expect(prepareVolume(plan)).rejects.toThrow('another command is using')
      await plan.found(draft)
    }
    await prepareVolume({ ...plan, found })
    expect(existsSync(plan.dir)).toBe(true)
  })

  it('is refused with no key, another key or half a node, and gives up the key of a restored one', async () => {
    const containers = await Containers.make()
    const plan = containers.planOf(FOUNDER)
    const keys = createKeyPair()
    await createContractDir(plan.dir, { keys })
    await prepareVolume(plan)
    expect(await readFile(join(plan.dir, 'cfg/hp.cfg'), 'utf8')).not.toContain('"seckey"')
    expect((await loadConfig(plan.dir, { checkFiles: false })).keys.publicKey).toBe(keys.publicKey)
    await writeFile(plan.keyFile, Buffer.from(createKeyPair().secretKey).toString('hex'))
    await expect(prepareVolume(plan)).rejects.toThrow('holds the key of')
    await writeFile(plan.keyFile, '')
    await expect(prepareVolume(plan)).rejects.toThrow('holds no secret key')
    await rm(plan.keyFile)
    await expect(prepareVolume(plan)).rejects.toThrow('is gone')
    await rm(join(plan.dir, 'cfg'), { recursive: true })
    await expect(prepareVolume(plan)).rejects.toThrow('has files but no cfg/hp.cfg')
  })
})

describe('a key as people save it', () => {
  const { privateKey } = generateKeyPairSync('ed25519')
  const pem = privateKey.export({ format: 'pem', type: 'pkcs8' }).toString()
  const pair = createKeyPair(Buffer.from(privateKey.export({ format: 'jwk' }).d as string, 'base64url'))
  const hex = Buffer.from(pair.secretKey).toString('hex')

  it.each([
    ['PEM', Buffer.from(pem)],
    ['PEM from Windows', Buffer.from(`\uFEFF${pem.replaceAll('\n', '\r\n')}`)],
    ['wrapped digits', Buffer.from(`${hex.slice(0, 60)}\n${hex.slice(60)}\n`)],
    ['a whole hp.cfg', Buffer.from(JSON.stringify({ seckey: hex }))]
  ])('is read from a file and from a Secret as %s', async (_, bytes) => {
    const plan = (await Containers.make()).planOf(FOUNDER)
    await writeFile(plan.keyFile, bytes)
    await prepareVolume({ ...plan, join: async (draft) => void (await createContractDir(draft)) })
    expect((await loadConfig(plan.dir, { checkFiles: false })).keys.publicKey).toBe(pair.publicKey)
    const body = { data: { seckey: bytes.toString('base64') } }
    await prepareVolume({ ...plan, records: secretRecords('a', async () => ({ status: 200, body })) })
    expect(await readFile(plan.keyFile, 'utf8')).toBe(`${hex}\n`)
  })
})

describe('a key in a Secret', () => {
  const read = (status: number, body: unknown) => secretRecords('hp-p2p-0', async () => ({ status, body })).key.read()

  it('counts as missing only if the API server says so', async () => {
    const details = { name: 'hp-p2p-0-key', kind: 'secrets' }
    expect(await read(404, { message: 'secrets "hp-p2p-0-key" not found', details })).toBeNull()
    await expect(read(404, { message: 'no route' })).rejects.toThrow('cannot read the Secret hp-p2p-0-key')
    await expect(read(403, { message: 'is forbidden', details })).rejects.toThrow('Role must allow')
    await expect(read(200, { data: { key: 'YQ==' } })).rejects.toThrow('no entry named seckey')
  })
})

describe('the readiness of a container', () => {
  const quorum = { needed: 3, present: 2, validators: 4, missing: [] }
  const well = {
    sync: 'synced',
    conditions: [] as never[],
    role: 'validator',
    publicKey: 'a',
    notVoting: [],
    quorum,
    uptimeS: PATIENCE_S
  } as const
  const absent = (publicKey: string) => [{ publicKey, cause: 'silent', found: 'abstains', remedy: '' }]

  it.each([
    ['it is in sync, whoever else is missing', { notVoting: absent('b') }, true],
    ['it abstains', { notVoting: absent('a') }, false],
    ['it catches up', { sync: 'catching-up' }, false],
    ['the quorum is lost', { sync: 'waiting-for-quorum' }, true],
    ['no ledger closes', { sync: 'stalled', notVoting: absent('a') }, true],
    ['it has just started', { sync: 'waiting-for-quorum', uptimeS: 5 }, false],
    ['it reaches nobody', { sync: 'waiting-for-quorum', quorum: { ...quorum, present: 1 } }, false]
  ])('when %s', (_, change, isReady) => {
    const status = () => ({ ...well, ...(change as object) }) as never
    const probe = () => answerProbe({ status }, '/readyz', new URLSearchParams('rollout'))
    if (isReady) expect(probe()).toEqual({ status: 'ready' })
    else expect(probe).toThrow('not ready')
  })
})
