import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { statSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import { MappedFiles } from '../../../src/adapters/http/mapped-files.js'
import { makeTempDir } from '../../helpers/cluster.js'
import { NEEDS_LINUX, NEEDS_PYTHON } from '../../helpers/needs.js'
import { writeTree } from '../../helpers/trees.js'

/** Puts each line into the mapping. Its page is dirty from the start, so the kernel sees none of these writes. */
const SCRIPT = `
import mmap, os, sys
memory = mmap.mmap(os.open("store", os.O_RDWR), 0)
memory[:1] = b"a"
print(flush=True)
for line in sys.stdin:
    memory[:1] = line[0].encode()
    print(flush=True)`

it(
  'gives a mapped file a new time only if its content has changed',
  NEEDS_LINUX.skip ? NEEDS_LINUX : NEEDS_PYTHON,
  async () => {
    const cwd = writeTree(await makeTempDir(), { store: 'a' })
    const child = spawn('/usr/bin/python3', ['-uc', SCRIPT], { cwd })
    onTestFinished(() => void child.kill())
    await once(child.stdout, 'data')
    const mapped = new MappedFiles(cwd, () => [child.pid as number])
    const isStamped = async (letter: string) => {
      child.stdin.write(`${letter}\n`)
      await once(child.stdout, 'data')
      const timeOf = () => statSync(join(cwd, 'store')).mtimeMs
      const before = timeOf()
      mapped.stampWritten()
      return timeOf() !== before
    }
    expect([await isStamped('a'), await isStamped('b'), await isStamped('b')]).toEqual([false, true, false])
  }
)
