import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import { listHeldPaths, listOpenFiles } from '../../../src/adapters/http/machine.js'
import { makeTempDir } from '../../helpers/cluster.js'
import { NEEDS_LINUX, NEEDS_PYTHON } from '../../helpers/needs.js'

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
