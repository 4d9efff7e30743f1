import fs from 'node:fs'
import path from 'node:path'
import { afterEach, beforeEach, expect, it, vi } from 'vitest'
import { syncPaths } from '../../../../src/storage/state/disk/files.ts'
import { NEEDS_LINUX } from '../../../helpers/needs.ts'
import { Sandbox } from './helpers.ts'

let box: Sandbox

beforeEach(() => {
  box = new Sandbox()
})
afterEach(async () => {
  vi.unstubAllEnvs()
  await box.destroy()
})

/** Syncs all of the file system with a program that says this and fails. */
async function syncWith(words: string): Promise<void> {
  fs.writeFileSync(path.join(box.dir, 'sync'), `#!/bin/sh\necho "${words}" >&2\nexit 1\n`, { mode: 0o755 })
  vi.stubEnv('PATH', `${box.dir}:${process.env.PATH}`)
  await syncPaths(box.dir, new Set([box.dir]), 0)
}

it('fails on a write error, which the system reports only once', NEEDS_LINUX, async () => {
  await expect(syncWith("sync: error syncing 'state': Input/output error")).rejects.toThrow('Input/output error')
})

it('syncs one by one where the program cannot sync a file system', async () => {
  await syncWith("sync: invalid option -- 'f'")
  vi.stubEnv('PATH', '/nowhere')
  await syncPaths(box.dir, new Set([box.dir]), 0)
})
