import { describe, expect, it } from 'vitest'
import type { CLibrary } from '../../../src/base/system/libc/binding.ts'
import { type BoundLibc, bindLibc, openLibrary } from '../../../src/base/system/libc.ts'
import { NEEDS_LINUX } from '../../helpers/needs.ts'
import { makeExecution, makeRunner, NODE, textOf } from './helpers.ts'

const library = openLibrary()

/** The C library of this machine as if it did not have some functions. */
function bindWithout(...missing: string[]): BoundLibc {
  const c = library as CLibrary
  const find = (prototype: string) => {
    const name = /(\w+)\(/.exec(prototype)?.[1] as string
    if (missing.includes(name)) throw new Error(`Cannot find function '${name}' in shared library`)
    return c.func(prototype)
  }
  return bindLibc({ ...c, func: find as CLibrary['func'] })
}

/** Two messages that a contract writes at once, and its directory. */
async function runWith(libc: BoundLibc): Promise<{ text: string; dir: string }> {
  const script = 'printf one >&4; printf two >&4; exec 4>&-; cat <&3 >&6; pwd >&6; umask >&6'
  const runner = makeRunner('/bin/bash', { args: ['-c', script], libc })
  await runner.start()
  const outcome = await runner.execute(makeExecution([['x']]))
  expect(outcome.reason).toBeNull()
  return { text: textOf(outcome), dir: runner.dir }
}

const messages = `Length: 3\nPubkey: ${NODE}\n\none` + `Length: 3\nPubkey: ${NODE}\n\ntwo`

describe('a C library', NEEDS_LINUX, () => {
  it.each([
    ['glibc 2.28', ['posix_spawn_file_actions_addchdir_np', 'close_range']],
    ['musl 1.2.4', ['close_range', 'statx', 'getrlimit64']]
  ])('with the functions of %s runs a contract', async (_, missing) => {
    const { text, dir } = await runWith(bindWithout(...missing))
    expect(text).toBe(`${messages}${dir}\n0022\n`)
  })

  it('that lacks another function is refused with its name', () => {
    expect(() => bindWithout('memfd_create')).toThrow('memfd_create')
  })

  it('of which nothing can be called is refused in one sentence', () => {
    expect(() => bindLibc(null)).toThrow('no contract can be started')
  })
})
