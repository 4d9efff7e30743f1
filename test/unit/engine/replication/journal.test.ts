import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, beforeEach, describe, expect, it } from 'vitest'
import { type JournalOwner, JournalRecord } from '../../../../src/base/codec/pb/journal.ts'
import { blake3 } from '../../../../src/base/crypto/index.ts'
import { Journal, type JournalFile, openJournalFile } from '../../../../src/engine/replication/driver/journal.ts'

const networkId = 'aa'.repeat(32)
const key = 'bb'.repeat(32)

let dir: string
let path: string
beforeEach(async () => {
  dir = await mkdtemp(join(tmpdir(), 'hp-journal-'))
  path = join(dir, 'journal')
})
afterEach(() => rm(dir, { recursive: true, force: true }))

function content(text: string): { content: Uint8Array<ArrayBuffer> } {
  return { content: Buffer.from(text) as Uint8Array<ArrayBuffer> }
}

async function write(...texts: string[]): Promise<void> {
  const { journal } = await Journal.open(await openJournalFile(path), networkId, key)
  for (const text of texts) {
    journal.add(content(text))
    await journal.flush()
  }
  await journal.close()
}

it('erases old records with the next write, or all but the last vote if no write comes', async () => {
  const vote = { payload: Buffer.from('last vote'), signature: new Uint8Array(64), proposals: [] }
  const { journal } = await Journal.open(await openJournalFile(path), networkId, key)
  const erase = () => {
    journal.eraseSoon()
    return journal.ledgerClosed()
  }
  const stored = async () => (await readFile(path, 'latin1')).match(/first input|second input|last vote/g)
  journal.add(content('first input'))
  await journal.flush()
  await erase()
  journal.add(content('second input'))
  journal.add({ vote })
  await journal.flush()
  await erase()
  expect(await stored()).toEqual(['second input', 'last vote'])
  await erase()
  await journal.close()
  expect(await stored()).toEqual(['last vote'])
  const again = await Journal.open(await openJournalFile(path), networkId, key)
  await again.journal.close()
  expect([again.records.length, again.journal.salt]).toEqual([1, journal.salt])
})

it('takes the salt from the first record alone, so that a rewrite keeps the records after a stray owner', async () => {
  const { journal } = await Journal.open(await openJournalFile(path), networkId, key)
  const salt = Buffer.from(journal.salt, 'hex')
  journal.add({ owner: { version: 5, networkId: Buffer.from(networkId, 'hex'), key: Buffer.from(key, 'hex'), salt } })
  journal.add(content('kept'))
  await journal.flush()
  await journal.close()
  await writeFile(path, 'a damaged end', { flag: 'a' })
  for (let start = 0; start < 2; start++) {
    const again = await Journal.open(await openJournalFile(path), networkId, key)
    await again.journal.close()
    expect(again.journal.salt).not.toBe(journal.salt)
    expect(String(Buffer.from(again.records.at(-1)?.content ?? []))).toBe('kept')
  }
})

/** All in one write. */
async function append(...texts: string[]): Promise<void> {
  const { journal } = await Journal.open(await openJournalFile(path), networkId, key)
  for (const text of texts) journal.add(content(text))
  await journal.flush()
  await journal.close()
}

async function read(): Promise<string[]> {
  const { journal, records } = await Journal.open(await openJournalFile(path), networkId, key)
  await journal.close()
  return records.map((record) => Buffer.from(record.content ?? []).toString())
}

describe('the journal', () => {
  it('gives back what was flushed, over several starts', async () => {
    await write('one', 'two')
    await write('three')
    expect(await read()).toEqual(['one', 'two', 'three'])
  })

  it('drops a last record that is cut anywhere, and goes on behind the one before', async () => {
    await write('one', 'two')
    const whole = await readFile(path)
    const last = 4 + 4 + 8 + 2 + 'two'.length
    for (let cut = 1; cut < last; cut++) {
      await writeFile(path, whole.subarray(0, whole.length - cut))
      expect(await read()).toEqual(['one'])
      await write('again')
      expect(await read()).toEqual(['one', 'again'])
    }
  })

  it('drops a last write of which the disk has taken a later part alone, and not one that is damaged', async () => {
    await write('one')
    await append('large '.repeat(2000), 'two')
    const whole = await readFile(path)
    expect(await read()).toHaveLength(3)
    await writeFile(path, Buffer.from(whole).fill(0, 4096, 8192))
    expect(await read()).toEqual(['one'])
    // The write began a few bytes before the end of a sector, which was lost alone.
    await rm(path)
    await write('one', 'x'.repeat(360))
    const before = (await readFile(path)).length
    expect(before % 512).toBeGreaterThan(496)
    await append('first', 'second')
    await writeFile(path, (await readFile(path)).fill(0, before, Math.ceil(before / 512) * 512))
    expect(await read()).toHaveLength(2)
    const damaged = Buffer.from(whole)
    damaged[5000] = (damaged[5000] as number) ^ 1
    await writeFile(path, damaged)
    await expect(read()).rejects.toThrow('damaged')
  })

  it('refuses to start when a record before the last is damaged, whichever byte of it', async () => {
    await write('one', 'two', 'three')
    const whole = await readFile(path)
    const at = whole.indexOf('two')
    for (const offset of [at, at - 1, at - 6, at - 12, at - 17]) {
      const damaged = Buffer.from(whole)
      damaged[offset] = (damaged[offset] as number) ^ 0x10
      await writeFile(path, damaged)
      await expect(read()).rejects.toThrow('damaged')
    }
  })

  it('counts as lost after damage to any byte of its last record, and not after a tear', async () => {
    const open = async () => {
      const { journal } = await Journal.open(await openJournalFile(path), networkId, key)
      await journal.close()
      return journal.salt
    }
    await write('one', 'two')
    const [whole, salt] = [await readFile(path), await open()]
    const start = whole.length - (4 + 4 + 8 + 2 + 'two'.length)
    for (let at = start; at < whole.length; at++) {
      await writeFile(path, whole.subarray(0, at))
      expect(await open()).toBe(salt)
      const damaged = Buffer.from(whole)
      damaged[at] = (damaged[at] as number) ^ 0x10
      await writeFile(path, damaged)
      const next = await open()
      expect(next).not.toBe(salt)
      expect([await read(), await open()]).toEqual([['one'], next])
    }
    await writeFile(path, Buffer.from(whole).fill(0, start))
    expect(await open()).toBe(salt)
  })

  it('makes what it reads back durable: a killed process may have written what no sync has reached', async () => {
    let [written, durable] = [Buffer.alloc(0), Buffer.alloc(0)]
    let isSyncing = true
    const file: JournalFile = {
      read: async () => written,
      append: async (bytes) => {
        written = Buffer.concat([written, bytes])
      },
      sync: async () => {
        if (isSyncing) durable = written
      },
      replace: async (bytes) => {
        written = durable = Buffer.from(bytes)
      },
      close: async () => {}
    }
    const { journal } = await Journal.open(file, networkId, key)
    isSyncing = false
    journal.add(content('said'))
    await journal.flush()
    isSyncing = true
    const { records } = await Journal.open(file, networkId, key)
    written = durable
    const after = await Journal.open(file, networkId, key)
    expect(records).toHaveLength(1)
    expect(after.records).toEqual(records)
  })

  it('rewrites what it reads back: what a failed sync left unwritten is in memory as if it had been', async () => {
    let [read, durable] = [Buffer.alloc(0), Buffer.alloc(0)]
    let dirty: Uint8Array[] = []
    let isBroken = false
    const file: JournalFile = {
      read: async () => read,
      append: async (bytes) => {
        read = Buffer.concat([read, bytes])
        dirty.push(bytes)
      },
      sync: async () => {
        const bytes = dirty
        dirty = []
        if (isBroken) throw new Error('EIO')
        durable = Buffer.concat([durable, ...bytes])
      },
      replace: async (bytes) => {
        read = durable = Buffer.from(bytes)
        dirty = []
      },
      close: async () => {}
    }
    const { journal } = await Journal.open(file, networkId, key)
    isBroken = true
    journal.add(content('said'))
    await expect(journal.flush()).rejects.toThrow('EIO')
    isBroken = false
    const { records } = await Journal.open(file, networkId, key)
    expect(records).toHaveLength(1)
    read = durable
    expect((await Journal.open(file, networkId, key)).records).toEqual(records)
  })

  it('does not take content that looks like a record for one', async () => {
    await write('one', `hpj1${'\0'.repeat(40)}hpj1`)
    const whole = await readFile(path)
    await writeFile(path, whole.subarray(0, whole.length - 1))
    expect(await read()).toEqual(['one'])
  })

  it('refuses to start when a record before the last is damaged that is full of what looks like records', async () => {
    await write('hpj1'.repeat(3000), 'two')
    const whole = await readFile(path)
    whole[1000] = (whole[1000] as number) ^ 1
    await writeFile(path, whole)
    await expect(read()).rejects.toThrow('damaged')
  })

  it('belongs to one key and one network', async () => {
    await write('one')
    const open = async (network: string, owner: string) => Journal.open(await openJournalFile(path), network, owner)
    await expect(open(networkId, 'cc'.repeat(32))).rejects.toThrow('rekey')
    await expect(open('cc'.repeat(32), key)).rejects.toThrow('another network')
  })

  it('goes on with one of the version before, which that version then refuses in words', async () => {
    const HEAD = 16
    const ownerOf = (bytes: Buffer) => {
      const payload = bytes.subarray(HEAD, HEAD + bytes.readUInt32BE(4))
      return JournalRecord.decode(payload).owner as JournalOwner
    }
    const makeOwned = (bytes: Buffer, version: number) => {
      const payload = JournalRecord.encode({ owner: { ...ownerOf(bytes), version } })
      const length = bytes.subarray(4, 8)
      const sum = blake3(Buffer.concat([length, payload])).subarray(0, 8)
      return Buffer.concat([bytes.subarray(0, 8), sum, payload, bytes.subarray(HEAD + payload.length)])
    }
    await write('one', 'two')
    const whole = await readFile(path)
    expect(makeOwned(whole, 5)).toEqual(whole)
    await writeFile(path, makeOwned(whole, 4))
    expect(await read()).toEqual(['one', 'two'])
    await writeFile(path, makeOwned(whole, 3))
    expect(await read()).toEqual(['one', 'two'])
    await writeFile(path, makeOwned(whole, 2))
    expect(await read()).toEqual(['one', 'two'])
    expect(await readFile(path)).toEqual(whole)
    await writeFile(path, makeOwned(whole, 6))
    await expect(read()).rejects.toThrow(/another version of hp-p2p: move it away/)
  })

  it('says when nothing of it is readable', async () => {
    const isNew = async (): Promise<boolean> => {
      const opened = await Journal.open(await openJournalFile(path), networkId, key)
      await opened.journal.close()
      return opened.isNew
    }
    expect(await isNew()).toBe(true)
    expect(await isNew()).toBe(false)
    await writeFile(path, 'hpj')
    expect(await isNew()).toBe(true)
  })

  it('writes nothing out before flush, and syncs before flush returns', async () => {
    const done: string[] = []
    const file: JournalFile = {
      read: async () => new Uint8Array(0),
      append: async () => void done.push('append'),
      sync: async () => void done.push('sync'),
      replace: async () => void done.push('replace'),
      close: async () => {}
    }
    const { journal } = await Journal.open(file, networkId, key)
    done.length = 0
    journal.add(content('one'))
    journal.add(content('two'))
    expect(done).toEqual([])
    await journal.flush()
    expect(done).toEqual(['append', 'sync'])
    await journal.flush()
    expect(done).toEqual(['append', 'sync'])
  })

  it('is cut back only once it is long', async () => {
    const { journal } = await Journal.open(await openJournalFile(path), networkId, key)
    journal.add(content('short'))
    await journal.flush()
    await journal.ledgerClosed()
    expect((await readFile(path)).includes('short')).toBe(true)
    journal.add(content('x'.repeat(5 * 1024 * 1024)))
    await journal.flush()
    await journal.ledgerClosed()
    journal.add(content('next'))
    await journal.flush()
    expect((await readFile(path)).length).toBeLessThan(300)
    await journal.close()
    expect(await read()).toHaveLength(1)
  })
})
