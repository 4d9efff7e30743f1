/** Lists the keys, the uploaded files, the jobs and the paths of a state. protocols/key-value.md has the layout. */
import fs from 'node:fs'
import { join } from 'node:path'
import { SCHEDULE_FOLDER } from '../../base/model/jobs.ts'
import { toJsonLine } from '../../sdk/node/exact-json.ts'
import { FileDisk } from '../../sdk/node/file-disk.ts'
import { FileStore } from '../../sdk/node/files.ts'
import { Jobs } from '../../sdk/node/jobs.ts'
import { Store } from '../../sdk/node/state.ts'
import { Tree } from '../../sdk/node/tree.ts'
import type { Cell } from '../admin-api/query.ts'
import { checkLinks, listFolder, type Rows, STATE } from './state-paths.ts'

const UPLOADS = 'hp-files'
/** The library refuses calls that come after a request has ended. Here there is no request. */
const allowAlways = (): void => {}

/** Reads `ledger.state` with the contract library's own code. The libraries of all languages write the same files. */
export function listKeys(prefix: string): Rows {
  for (const folder of ['kv', 'kv.tree']) checkLinks(folder)
  const store = new Store(new Tree(), true, allowAlways)
  function* rows(): Generator<Cell[]> {
    for (let from: string | null = ''; from !== null;) {
      const page: { entries: [string, unknown][]; next: string | null } = store.range({ prefix, from })
      for (const [key, value] of page.entries) yield [key, { json: toJsonLine(value) }]
      from = page.next
    }
  }
  return { columns: ['key', 'value'], rows: rows() }
}

/** Lists the complete files of `ledger.files`, by id. */
export function listFiles(prefix: string): Rows {
  const store = new FileStore(new FileDisk(true), allowAlways)
  function* rows(): Generator<Cell[]> {
    for (const { name: group } of listFolder(UPLOADS)) {
      const folder = join(UPLOADS, group)
      checkLinks(folder)
      for (const { name } of listFolder(folder)) {
        const file =
          name.startsWith(group) && name.endsWith('.json') ? store.find(name.slice(0, -'.json'.length)) : null
        if (file !== null && String(file.name).startsWith(prefix))
          yield [String(file.id), String(file.name), String(file.type), Number(file.size)]
      }
    }
  }
  return { columns: ['id', 'name', 'type', 'bytes'], rows: rows() }
}

/** Lists the jobs in the order in which they run. After a failure, the next try comes later than the run's own time. */
export function listJobs(prefix: string): Rows {
  checkLinks(SCHEDULE_FOLDER)
  const show = (seconds: number): string => new Date(seconds * 1000).toISOString().replace('.000', '')
  function* rows(): Generator<Cell[]> {
    for (const { name, due, time, every, failure } of new Jobs(0, true).list())
      if (name.startsWith(prefix)) yield [name, show(due), show(time), every || null, failure]
  }
  return { columns: ['name', 'next', 'time', 'every', 'failure'], rows: rows() }
}

/** Lists the files and links of the state directory, and follows no link. */
export function listPaths(prefix: string): Rows {
  function* rows(folder: string): Generator<Cell[]> {
    for (const entry of listFolder(folder)) {
      const path = join(folder, entry.name)
      if (entry.isDirectory()) {
        if (path.startsWith(prefix) || prefix.startsWith(`${path}/`)) yield* rows(path)
      } else if (path.startsWith(prefix)) {
        yield [path, entry.isFile() ? 'file' : 'link', fs.lstatSync(join(STATE, path)).size]
      }
    }
  }
  return { columns: ['path', 'kind', 'bytes'], rows: rows('') }
}
