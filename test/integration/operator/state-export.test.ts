import fs from 'node:fs'
import { join } from 'node:path'
import { Readable } from 'node:stream'
import { describe, expect, it, onTestFinished } from 'vitest'
import { exportState, importState } from '../../../src/operator/state-export.ts'
import { hashState } from '../../../src/storage/state/index.ts'
import { makeBytes, Sandbox } from '../../unit/storage/state/helpers.ts'

async function open() {
  const box = new Sandbox()
  onTestFinished(() => box.destroy())
  const state = await box.open()
  box.write('dir/Zo\u00eb\n"', 'text', 0o755)
  box.write('empty', '')
  box.write('sparse', '')
  fs.truncateSync(box.path('sparse'), 5_000_000)
  fs.mkdirSync(box.path('nothing'))
  fs.symlinkSync('dir', box.path('link'))
  let seed = 0
  const rewrite = async () => {
    box.write('db', makeBytes(1_000_000, seed++))
    await state.commit((await state.scan()).root)
  }
  await rewrite()
  const target = { dir: join(box.dir, 'copy'), scratchDir: box.dir, beforeWrite: () => {} }
  fs.mkdirSync(target.dir)
  return { box, state, rewrite, target }
}

const streamOf = (...lines: object[]) => Readable.from(lines.map((line) => Buffer.from(`${JSON.stringify(line)}\n`)))

describe('an export of the state', () => {
  it('holds one state, although a ledger rewrites it after every piece', async () => {
    const { state, rewrite, target } = await open()
    const root = state.committedRoot
    let sent = 0
    async function* besideLedgers() {
      for await (const chunk of exportState(state)) {
        await rewrite()
        sent += chunk.length
        yield chunk
      }
    }
    expect(await importState(besideLedgers(), target)).toBe(root)
    expect((await hashState(target.dir)).root).toBe(root)
    expect(sent).toBeLessThan(1_400_000)
  })

  it('frees the old blocks when its reader leaves', async () => {
    const { state, rewrite } = await open()
    const listSaved = () => fs.readdirSync(join(state.metaDir, 'pinned'))
    const chunks = exportState(state)
    await chunks.next()
    await rewrite()
    expect(listSaved()).toHaveLength(1)
    await chunks.return(undefined)
    expect(listSaved()).toEqual([])
  })

  it('fails if the snapshot is damaged, or the answer ends early', async () => {
    const { state, target } = await open()
    fs.writeFileSync(join(state.snapshotDir, 'db'), 'rot', { flag: 'r+' })
    await expect(importState(exportState(state), target)).rejects.toThrow('db of the agreed state is damaged')
    await expect(importState(streamOf({ kind: 'dir', path: 'a' }), target)).rejects.toThrow('ended early')
  })

  it('is written nowhere but into its directory', async () => {
    const { box, target } = await open()
    const file = (path: string) => ({ kind: 'file', path, size: 1, executable: false })
    await expect(importState(streamOf(file('../outside')), target)).rejects.toThrow('refusing to write')
    const link = { kind: 'link', path: 'up', target: '..' }
    await importState(streamOf(link, file('up/outside'), { kind: 'end', root: '' }), target)
    expect(fs.readdirSync(box.dir)).not.toContain('outside')
  })
})
