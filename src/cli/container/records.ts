/**
 * Small named texts that outlive a container's data volume: a node's secret key, and the notes by which new nodes find
 * each other. They are files under Compose, and Secrets under Kubernetes (kubernetes.ts).
 */
import { randomBytes } from 'node:crypto'
import { link, readFile, rm } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { replaceFile, syncDir } from '../../base/util/durable-file.ts'
import { errorCodeOf, nullOn } from '../../base/util/thrown.ts'
import { toText } from '../named-file.ts'

/** Every change is durable once it resolves. Whatever keeps a method from knowing the answer is an error. */
export interface Entry {
  /** Where an operator finds it. */
  readonly place: string
  read(): Promise<string | null>
  /** Does nothing if the entry exists. */
  create(text: string): Promise<void>
  /** Changes an entry that exists, in one step. */
  replace(text: string): Promise<void>
  remove(): Promise<void>
}

export interface Records {
  /** This node's secret key. */
  key: Entry
  /** Holds a node's public key from the making of that key until just before its first start. */
  unused(name: string): Entry
}

class FileEntry implements Entry {
  readonly place: string

  constructor(place: string) {
    this.place = place
  }

  async read(): Promise<string | null> {
    const bytes = await readFile(this.place).catch(nullOn('ENOENT'))
    return bytes && toText(bytes, this.place)
  }

  /** A link cannot replace a file, and never shows half of one. */
  async create(text: string): Promise<void> {
    const draft = `${this.place}.${randomBytes(6).toString('hex')}.part`
    await replaceFile(draft, text)
    try {
      await link(draft, this.place)
    } catch (error) {
      if (errorCodeOf(error) !== 'EEXIST') throw error
    } finally {
      await rm(draft)
    }
    await syncDir(dirname(this.place))
  }

  replace(text: string): Promise<void> {
    return replaceFile(this.place, text)
  }

  /** Fails if the folder is missing, because the entry may then lie on a volume that is not mounted. */
  async remove(): Promise<void> {
    await rm(this.place, { force: true })
    await syncDir(dirname(this.place))
  }
}

/** @param shared a folder that all validators mount */
export function fileRecords(keyFile: string, shared: string): Records {
  return { key: new FileEntry(keyFile), unused: (name) => new FileEntry(join(shared, `${name}-unused`)) }
}
