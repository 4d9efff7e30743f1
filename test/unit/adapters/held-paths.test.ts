import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { closeSync, lstatSync, openSync, readFileSync, renameSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it, onTestFinished } from 'vitest'
import { listHeldPaths, listOpenFiles } from '../../../src/adapters/machine.ts'
import { Mirror } from '../../../src/adapters/mirror.ts'
import { DEFAULT_OPTIONS } from '../../../src/adapters/options.ts'
import { makeTempDir } from '../../helpers/cluster.ts'
import { NEEDS_LINUX, NEEDS_PYTHON } from '../../helpers/needs.ts'
import { writeTree } from '../../helpers/trees.ts'

/** Python's mmap keeps a duplicate of the descriptor, so this closes them all. */
const MAPS_AND_CLOSES = `
import mmap, os, sys
mapping = mmap.mmap(os.open(sys.argv[1], os.O_RDWR), 0)
os.closerange(3, 64)
print("mapped", flush=True)
sys.stdin.read()`

it(
  'a file is held while it is mapped, also without a descriptor',
  NEEDS_PYTHON.skip ? NEEDS_PYTHON : NEEDS_LINUX,
  async () => {
    const file = join(await makeTempDir(), 'my data')
    writeFileSync(file, 'content')
    const child = spawn('/usr/bin/python3', ['-c', MAPS_AND_CLOSES, file])
    onTestFinished(() => void child.kill())
    await once(child.stdout, 'data')
    const pids = [Number(child.pid)]
    expect(listOpenFiles(pids)?.map(({ path }) => path)).not.toContain(file)
    expect(listHeldPaths(pids)).toContain(file)
  }
)

describe('a data file that the program has replaced by a rename', NEEDS_LINUX, () => {
  /** This process plays the program. */
  async function attach() {
    const dir = writeTree(await makeTempDir(), { 'bin/app.js': '', 'state/db': 'old' })
    const mirror = new Mirror({ ...DEFAULT_OPTIONS, data: ['bin/db'] }, join(dir, 'state'), 'mirror')
    mirror.attach(join(dir, 'state'))
    const file = `${mirror.bin}/db`
    function hold(): number {
      const fd = openSync(file, 'r')
      onTestFinished(() => closeSync(fd))
      return fd
    }
    function replace(): void {
      writeFileSync(`${file}.new`, 'new')
      renameSync(`${file}.new`, file)
    }
    return { file, saved: join(dir, 'state/db'), hold, replace, collect: () => mirror.collect(() => [process.pid]) }
  }

  it('keeps its old content for whoever still has it open', async () => {
    const { saved, hold, replace, collect } = await attach()
    const old = hold()
    replace()
    expect(collect()).toBeNull()
    expect([readFileSync(old, 'utf8'), readFileSync(saved, 'utf8')]).toEqual(['old', 'new'])
  })

  it('keeps a real journal beside it while it is open, because SQLite follows no link to a journal', async () => {
    const { file, saved, hold, replace, collect } = await attach()
    replace()
    hold()
    writeFileSync(`${file}-journal`, 'journal')
    expect(collect()).toBeNull()
    expect([lstatSync(`${file}-journal`).isFile(), readFileSync(`${saved}-journal`, 'utf8')]).toEqual([true, 'journal'])
  })
})
