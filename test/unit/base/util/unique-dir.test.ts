import { mkdirSync, rmSync, statSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import { makeUniqueDir, makeUniqueDirSync } from '../../../../src/base/util/unique-dir.ts'
import { NEEDS_LINUX } from '../../../helpers/needs.ts'

it.for([makeUniqueDir, makeUniqueDirSync])(
  '%o makes new private folders below a deep path',
  NEEDS_LINUX,
  async (make) => {
    const base = await make(join(tmpdir(), 'hp-unique-'))
    onTestFinished(() => rmSync(base, { recursive: true }))
    const deep = join(base, ...new Array<string>(15).fill('d'.repeat(200)))
    await expect(async () => make(join(deep, 'a'))).rejects.toMatchObject({ code: 'ENOENT' })
    mkdirSync(deep, { recursive: true })
    // Which length makes mkdtemp overflow its buffer depends on the allocator's rounding.
    for (let length = 1; length <= 16; length++) {
      const prefix = join(deep, 'a'.repeat(length))
      const path = await make(prefix)
      expect(path.replace(prefix, '')).toMatch(/^\w{6}$/)
      expect(statSync(path).mode & 0o777).toBe(0o700)
      expect(await make(prefix)).not.toBe(path)
    }
  }
)
