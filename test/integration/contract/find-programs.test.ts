import { execFileSync, spawn } from 'node:child_process'
import { existsSync, mkdirSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { resolveBinary } from '../../../src/contract/binary.ts'
import { findPrograms } from '../../../src/contract/sandbox/programs.ts'
import { findRuntimes } from '../../../src/contract/sandbox/runtimes.ts'
import { checkShebang } from '../../../src/contract/shebang.ts'
import { NEEDS_LINUX } from '../../helpers/needs.ts'
import { makeDir, onCleanup } from '../../unit/contract/helpers.ts'

describe('resolveBinary', () => {
  it('takes absolute paths, those of the node directory, and names on the path', () => {
    const dir = makeDir()
    mkdirSync(join(dir, 'bin'))
    writeFileSync(join(dir, 'bin/contract'), '#!/bin/sh\n', { mode: 0o755 })
    expect(resolveBinary(dir, 'bin/contract', '')).toBe(join(dir, 'bin/contract'))
    expect(resolveBinary(dir, '/bin/sh', '')).toBe('/bin/sh')
    expect(resolveBinary(dir, 'sh', '/none:/bin')).toBe('/bin/sh')
    expect(() => resolveBinary(dir, 'bin', '')).toThrow(/not a file/)
    expect(() => resolveBinary(dir, '', '')).toThrow(/hp\.cfg/)
  })
})

describe('programs to show in the sandbox', NEEDS_LINUX, () => {
  it('are those that the operator names, and nothing that is no program or that the contract names', () => {
    const [dir, outside] = [makeDir(), makeDir()]
    const [tool, secret] = [join(outside, 'tool'), join(outside, 'secret')]
    writeFileSync(tool, '', { mode: 0o755 })
    writeFileSync(secret, '', { mode: 0o600 })
    for (const name of ['bin', 'state']) mkdirSync(join(dir, name))
    const shownFor = (path: string, interpreter: string): string[] => {
      writeFileSync(join(dir, path), `#!${interpreter}\n`, { mode: 0o755 })
      const { paths } = findRuntimes(findPrograms(join(dir, path), dir, '/bin'), dir)
      return paths.filter((shown) => shown.startsWith(outside))
    }
    expect(shownFor('bin/a', tool)).toEqual([tool])
    expect(shownFor('bin/b', `/usr/bin/env ${tool}`)).toEqual([tool])
    expect(shownFor('bin/c', secret)).toEqual([])
    expect(shownFor('state/a', tool)).toEqual([])
    expect(shownFor('bin/d', join(dir, 'state', 'a'))).toEqual([])
    symlinkSync(tool, join(dir, 'state', 'link'))
    expect(findRuntimes(findPrograms(join(dir, 'state', 'link'), dir, '/bin'), dir).paths).not.toContain(tool)
  })
})

it('the first line of a program is not waited for where the contract left a named pipe in its place', () => {
  const path = join(makeDir(), 'program')
  execFileSync('mkfifo', [path])
  // Only who waits for a writer is still there when one comes.
  const writer = spawn('sh', ['-c', 'sleep 10; mkdir "$0.late"; : > "$0"', path], { stdio: 'ignore' })
  onCleanup(() => void writer.kill())
  expect(checkShebang(path)).toBeNull()
  expect(existsSync(`${path}.late`)).toBe(false)
})
