/** Encrypted backups and their copies. test/long/operator/offsite-backups.test.ts has the real age, rclone and S3. */
import * as fs from 'node:fs'
import { tmpdir } from 'node:os'
import { basename, join } from 'node:path'
import { armor, Decrypter, Encrypter, generateIdentity, identityToRecipient } from 'age-encryption'
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest'
import { refuseArchives } from '../../../../src/cli/project/node-keys.ts'
import { contractPaths } from '../../../../src/config/index.ts'
import { backUpAndCopy } from '../../../../src/operator/backup/copies.ts'
import { backUp, readBackupStatus, restoreBackup } from '../../../../src/operator/backup/index.ts'
import type { Destination } from '../../../../src/operator/backup/rclone.ts'
import { extractState } from '../../../../src/operator/backup/stored-state.ts'
import { examineBackups, examineCopies } from '../../../../src/operator/diagnosis/backups.ts'
import { Random } from '../../../sim/random.ts'
import { type OpenNode, openNewNode } from './stopped-node.ts'

const DAY_MS = 86_400_000
const [identity, stranger] = [await generateIdentity(), await generateIdentity()]
const [identities, recipients] = [[identity], [await identityToRecipient(identity)]]

let root: string
let node: OpenNode
const at = (name: string) => join(root, name)

const open = (stateBytes: number) => async () => {
  root = fs.mkdtempSync(join(tmpdir(), 'hp-encrypted-'))
  node = await openNewNode(at('node'), stateBytes)
}

afterEach(async () => {
  vi.useRealTimers()
  await Promise.all([node.state.close(), node.ledgers.close()])
  fs.rmSync(root, { recursive: true })
})

describe('an encrypted backup', () => {
  beforeEach(open(1_100_000))

  it('is a file of age with the usual backup in it, and restores with any of its identities', async () => {
    const made = await backUp(node, at('a.age'), { recipients: [await identityToRecipient(stranger), ...recipients] })
    const [file, decrypter] = [fs.readFileSync(made.path), new Decrypter()]
    decrypter.addIdentity(stranger)
    expect([file.length, file.includes('seckey')]).toEqual([made.bytes, false])
    fs.writeFileSync(at('a.hpb'), await decrypter.decrypt(file))
    expect((await restoreBackup(at('a.hpb'), at('plain'), {})).stateRoot).toBe(made.stateRoot)
    expect((await restoreBackup(made.path, at('restored'), { identities })).stateRoot).toBe(made.stateRoot)
    await extractState(made.path, at('query'), undefined, identities)
    expect(fs.statSync(at('query/state/data')).size).toBe(1_100_000)
  })

  it('restores nothing without its identity, or if it is cut short, longer or altered', async () => {
    const file = fs.readFileSync((await backUp(node, at('a.age'), { recipients })).path)
    const restore = (bytes: Uint8Array, given = identities) => {
      fs.writeFileSync(at('a.age'), bytes)
      return restoreBackup(at('a.age'), at('restored'), { identities: given })
    }
    await expect(restore(file, [])).rejects.toThrow('is encrypted: name the file with its secret key')
    await expect(restore(file, [stranger])).rejects.toThrow('is encrypted to keys other than')
    const payload = file.indexOf('\n', file.indexOf('\n--- ') + 1) + 17
    const cuts = [30, payload - 20, payload - 5, payload, payload + 65_552, file.length - 1]
    const altered = [payload - 30, payload + 70_000].map((place) => Uint8Array.from(file).fill(65, place, place + 8))
    for (const bytes of [...cuts.map((end) => file.subarray(0, end)), Buffer.concat([file, Buffer.of(0)]), ...altered])
      await expect(restore(bytes), `${bytes.length} bytes`).rejects.toMatchObject({ code: 'damaged' })
    expect(fs.readdirSync(root).sort()).toEqual(['a.age', 'node'])
  })

  it('may come from another program, with armor, and its content is checked too', async () => {
    const clear = fs.readFileSync((await backUp(node, at('a.hpb'), {})).path)
    const encrypter = new Encrypter()
    encrypter.addRecipient(recipients[0] as string)
    const text = armor.encode(await encrypter.encrypt(clear)).replaceAll('\n', '\r\n')
    for (const bytes of [text.slice(0, -10), await encrypter.encrypt(clear.subarray(0, 70_000))]) {
      fs.writeFileSync(at('a.age'), bytes)
      await expect(restoreBackup(at('a.age'), at('b'), { identities })).rejects.toMatchObject({ code: 'damaged' })
    }
    fs.writeFileSync(at('a.age'), text)
    expect((await restoreBackup(at('a.age'), at('b'), { identities })).stateRoot).toBe(node.state.committedRoot)
  })
})

describe('among other files', () => {
  beforeEach(open(10))

  it('an encrypted backup is kept out of a program and of later backups, and sealed data is not', async () => {
    const encrypter = new Encrypter()
    encrypter.addRecipient(recipients[0] as string)
    const [sealed, keyless, withKeys] = [at('node/sealed.age'), at('node/a'), at('node/b')]
    fs.writeFileSync(sealed, await encrypter.encrypt('offer'))
    await backUp(node, keyless, { recipients, keys: false })
    const { notes } = await backUp(node, withKeys, { recipients })
    expect(notes).toContain('it lacks a: a backup holds no other backups or exports')
    await refuseArchives([sealed])
    await expect(refuseArchives([keyless])).rejects.toThrow(keyless)
    await expect(refuseArchives([withKeys])).rejects.toThrow("is an encrypted backup that holds a node's secret key")
  })
})

describe('copies', () => {
  type Fault = 'list' | 'put' | 'lost' | 'garbled' | 'read' | 'remove'
  let there: Map<string, Buffer>
  let fault: Fault | undefined
  const failAt = (step: Fault) => {
    if (fault === step) throw new Error(`no ${step}`)
  }
  const destination: Destination = {
    name: 'far:bucket',
    async list() {
      failAt('list')
      return [...there].map(([name, bytes]) => ({ name, bytes: bytes.length }))
    },
    async put(path, name) {
      failAt('put')
      if (fault !== 'lost')
        there.set(name, fault === 'garbled' ? fs.readFileSync(path).reverse() : fs.readFileSync(path))
    },
    async *read(name) {
      failAt('read')
      yield there.get(name) ?? Buffer.alloc(0)
    },
    async remove(name) {
      failAt('remove')
      there.delete(name)
    }
  }
  const listHere = () => fs.readdirSync(at('backups')).sort()
  const listThere = () => [...there.keys()].sort()
  function night(keep: number, keys = true) {
    vi.setSystemTime(Date.now() + DAY_MS)
    const write = () => backUp(node, at('backups'), { keep, keys, recipients, prune: false })
    const order = { folder: at('backups'), keep, open: () => destination }
    const findLedger = (seq: number) => node.ledgers.link(seq)
    return backUpAndCopy(node.dir, order, {
      write,
      findLedger,
      untilSignal: (work) => work(new AbortController().signal)
    })
  }
  const nameOf = async (made: Promise<{ path: string }>) => basename((await made).path)

  beforeEach(async () => {
    await open(10)()
    there = new Map()
    fault = undefined
    fs.mkdirSync(at('backups'))
  })

  it('that fail delete nothing, a later run makes up for them, and the status names only what has arrived', async () => {
    const random = new Random(96)
    const faults: Fault[] = ['list', 'put', 'lost', 'garbled', 'read']
    const made: string[] = []
    for (fault of [...random.shuffle([...faults, ...faults.slice(1), ...Array(4).fill(undefined)]), undefined]) {
      const [here, before] = [listHere(), listThere()]
      const hasFailed = await night(3).then(
        () => false,
        (error) => error.code === 'not-copied'
      )
      const status = readBackupStatus(node.dir)
      made.push(basename(status.last?.path ?? ''))
      expect([hasFailed, status.failure, status.copy?.failure !== null]).toEqual([fault !== undefined, null, hasFailed])
      expect([examineBackups(status).state, examineCopies(status)[0]?.state]).toEqual([
        'ok',
        hasFailed ? 'warning' : 'ok'
      ])
      if (hasFailed) {
        expect([listHere(), listThere()]).toEqual([[...here, made.at(-1)], expect.arrayContaining(before)])
        expect(status.copy?.last?.path ?? '').not.toContain(made.at(-1))
        continue
      }
      expect([listHere(), listThere()]).toEqual([made.slice(-3), made.slice(-3)])
      for (const [name, bytes] of there) expect(bytes.equals(fs.readFileSync(at(`backups/${name}`)))).toBe(true)
      expect(status.copy?.last?.path).toBe(`far:bucket/${made.at(-1)}`)
    }
  })

  it('outlive an empty folder here, and leave other files and backups in the clear alone', async () => {
    const others = ['20000101T030000Z-00000000.0123456789abcdef.hpb.age', 'notes.txt']
    for (const name of others) there.set(name, Buffer.of(1))
    const made = [await nameOf(night(3)), await nameOf(night(3))]
    for (const lost of [at('backups'), contractPaths(node.dir).lastCopy]) fs.rmSync(lost, { recursive: true })
    vi.setSystemTime(Date.now() + DAY_MS)
    await backUp(node, at('backups'), { keep: 3 })
    made.push(await nameOf(night(3)))
    expect(listThere()).toEqual([...others, ...made].sort())
  })

  it('keep the newest backup with the key, and give up one that is dated in the future first', async () => {
    const [withKey, nowMs] = [await nameOf(night(2)), Date.now()]
    vi.setSystemTime(nowMs + 9000 * DAY_MS)
    await night(2, false)
    vi.setSystemTime(nowMs)
    await night(2, false)
    const made = [withKey, await nameOf(night(2, false)), await nameOf(night(2, false))]
    expect([listHere(), listThere()]).toEqual([made, made])
  })

  it('succeed beside a damaged older backup, and where nothing may be deleted', async () => {
    const first = await nameOf(night(2))
    fault = 'put'
    await expect(night(2)).rejects.toThrow('is written, but the copy to far:bucket has failed')
    fs.appendFileSync(at(`backups/${listHere()[1]}`), 'x')
    fault = 'remove'
    const third = await night(2)
    expect(third.notes).toContainEqual(expect.stringContaining('is damaged, and is not copied'))
    expect(listThere()).toEqual([first, basename(third.path)])
    expect((await night(2)).notes).toContain('far:bucket still has 1 older backup: no remove')
  })

  it('have not arrived at a destination that leads back to their own folder', async () => {
    vi.spyOn(destination, 'list').mockImplementationOnce(async () => {
      for (const name of listHere()) there.set(name, fs.readFileSync(at(`backups/${name}`)))
      return [...there].map(([name, bytes]) => ({ name, bytes: bytes.length }))
    })
    await expect(night(2)).rejects.toThrow('leads to the folder itself')
    expect(readBackupStatus(node.dir).copy?.last).toBeNull()
  })

  it('are made by one command at a time, and are old after two days, whatever is backed up here', async () => {
    const ends = await Promise.allSettled([night(1), night(1)])
    expect(ends.flatMap((end) => (end.status === 'rejected' ? end.reason.code : []))).toEqual(['busy'])
    vi.setSystemTime(Date.now() + 3 * DAY_MS)
    await backUp(node, at('by-hand'), {})
    const status = readBackupStatus(node.dir)
    expect([examineBackups(status).state, examineCopies(status)[0]?.state]).toEqual(['ok', 'warning'])
  })
})
