import { execFileSync } from 'node:child_process'
import fs from 'node:fs'
import path from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import { NEEDS_LINUX } from '../../../helpers/needs.ts'
import { listTree, Sandbox } from './helpers.ts'

// A deep node directory leaves the state as little of Linux's 4,096 bytes as macOS has in all.
it('a path that the state may have and the system may not is refused, and undone', NEEDS_LINUX, async () => {
  const outer = new Sandbox()
  const base = path.join(outer.dir, ...new Array<string>(15).fill('d'.repeat(200)))
  fs.mkdirSync(base, { recursive: true })
  const box = new Sandbox(base)
  onTestFinished(() => box.destroy().then(() => outer.destroy()))
  const store = await box.open()
  box.write('keep', 'keep')
  const { root } = await store.scan()
  await store.commit(root)
  const dig = 'for (let i = 0; i < 8; i++) { fs.mkdirSync(process.argv[1]); process.chdir(process.argv[1]) }'
  execFileSync(process.execPath, ['-e', dig, 'n'.repeat(200)], { cwd: box.stateDir })
  await expect(store.scan()).rejects.toMatchObject({ code: 'unsupported-entry' })
  expect(await store.rollback()).toBe(root)
  expect(listTree(box.stateDir)).toEqual({ keep: 'file - keep' })
})
