/** Becomes close-watch.cjs, which the http adapter loads in its own process, because `fs.watch` reports no closes. */
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import type { CloseWatch } from '../../base/model/close-watch.ts'
import { IN, Inotify } from '../../base/system/inotify.ts'

/** The node needs the user's watches more. */
const WATCH_SHARE = 1 / 16

export function watchCloses(root: string): CloseWatch {
  const folders = new Map<number, string>()
  /** Null once it has failed, as when the user has no watches left. */
  let inotify: Inotify | null | undefined
  let closed: Set<string> | null = new Set()
  const drain = (): void => {
    const add = (id: number, mask: number, name: Buffer) =>
      mask & IN.CLOSE_WRITE ? closed?.add(join(folders.get(id) ?? '', name.toString())) : folders.delete(id)
    if (inotify !== undefined && !inotify?.drain(add)) closed = null
  }
  const close = (): void => {
    void inotify?.close()
    inotify = null
  }
  return {
    close,
    watch(added) {
      for (const folder of added) {
        if (inotify === null) return
        try {
          inotify ??= new Inotify(null)
          folders.set(inotify.add(join(root, folder), IN.CLOSE_WRITE), folder)
          if (folders.size > WATCH_SHARE * inotify.userWatchesMax) throw new Error('too many folders')
        } catch (error) {
          if (!existsSync(join(root, folder))) continue
          console.error(
            `[adapter] Note: Each read checks all files, which is slow: raise the limits of fs.inotify (${error})`
          )
          close()
        }
      }
    },
    take() {
      drain()
      const paths = closed && [...closed]
      closed = new Set()
      return paths
    },
    forget(paths) {
      drain()
      for (const path of paths) closed?.delete(path)
    }
  }
}
