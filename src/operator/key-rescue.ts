/**
 * Saves the keys with which a node runs once their files have lost them, so that no stop, signal or crash loses the only
 * copy. An operator may have put a key on a volume of its own, and a closed volume looks like a deleted file. Therefore:
 * - A copy goes only to the file system on which the key's file lay at the start.
 * - It goes only into cfg/ or hist/, which the sandbox hides, and only while that is the folder of the start.
 * - No file is replaced, and the copy is deleted when the original is back.
 */
import fs from 'node:fs'
import { join } from 'node:path'
import { withFd } from '../base/util/files.ts'
import { messageOf, orElse } from '../base/util/thrown.ts'
import { contractPaths, keyFieldsOf } from '../config/index.ts'
import { findUnsavedKeys, type KeyKind } from './diagnosis/saved-keys.ts'
import type { NodeView } from './node-view.ts'

const POLL_MS = 5000
const NAMES = { node: 'hp.cfg', integrations: 'integrations.json' }

type View = Pick<NodeView, 'config' | 'integrations' | 'lifecycle' | 'log'>

interface Place {
  dev: bigint
  ino: bigint
}

const placeOf = (path: string): Place | null => orElse(() => fs.statSync(path, { bigint: true }), null)

export function rescueKeys({ config, integrations, lifecycle, log }: View): void {
  const paths = contractPaths(config.dir)
  const folders = [paths.cfg, paths.hist].map((path) => ({ path, atStart: placeOf(path) }))
  const devices = {
    node: placeOf(config.keyFile ?? paths.config)?.dev,
    // The first integration creates its file.
    integrations: (placeOf(paths.integrations) ?? placeOf(paths.cfg))?.dev
  }
  const copies = new Map<KeyKind, string>()
  const failed = new Set<KeyKind>()

  function findFolder(kind: KeyKind): string {
    for (const { path, atStart } of folders) {
      const now = placeOf(path)
      if (now !== null && now.dev === devices[kind] && now.dev === atStart?.dev && now.ino === atStart.ino) return path
    }
    throw new Error('they lay on another volume, and are written nowhere else')
  }

  function save(kind: KeyKind): void {
    const folder = findFolder(kind)
    const path = join(folder, `rescued-${Date.now()}-${NAMES[kind]}`)
    const settings = { ...config.settings, ...keyFieldsOf(config.keys) }
    writeNew(path, kind === 'node' ? `${JSON.stringify(settings, null, 2)}\n` : (integrations.format() ?? ''))
    withFd(fs.openSync(folder, 'r'), fs.fsyncSync)
    copies.set(kind, path)
    log.warn(`the keys that no file has any more are saved in ${path}: see "A lost key" in docs/recovery.md`)
  }

  function poll(): void {
    const unsaved = findUnsavedKeys(config, integrations.list())
    for (const kind of ['node', 'integrations'] as const) {
      const copy = copies.get(kind)
      try {
        if (unsaved[kind] === 'lost' && (copy === undefined || !fs.existsSync(copy))) save(kind)
        if (unsaved[kind] === 'saved' && copy !== undefined) {
          fs.rmSync(copy, { force: true })
          copies.delete(kind)
        }
        failed.delete(kind)
      } catch (error) {
        if (!failed.has(kind)) log.error(`the keys of ${NAMES[kind]} cannot be saved: ${messageOf(error)}`)
        failed.add(kind)
      }
    }
  }

  const timer = setInterval(poll, POLL_MS).unref()
  lifecycle.onStop('key rescue', () => {
    clearInterval(timer)
    poll()
  })
}

/** It is synchronous, so that a second signal cannot end the process halfway. */
function writeNew(path: string, text: string): void {
  withFd(fs.openSync(path, 'wx', 0o600), (fd) => {
    try {
      fs.writeFileSync(fd, text)
      fs.fsyncSync(fd)
    } catch (error) {
      fs.rmSync(path, { force: true })
      throw error
    }
  })
}
