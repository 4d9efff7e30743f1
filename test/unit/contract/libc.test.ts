import { describe, expect, it } from 'vitest'
import type { CLibrary } from '../../../src/base/system/libc/binding.js'
import {
  type BoundLibc,
  bindLibc,
  describeLacks,
  hasCalls,
  openLibrary,
  REQUIRED
} from '../../../src/base/system/libc.js'
import { NEEDS_LINUX } from '../../helpers/needs.js'
import { makeExecution, makeRunner, NODE, textOf } from './helpers.js'

const library = openLibrary()

/** The C library of this machine as if it did not have some functions. */
function bindWithout(...missing: string[]): { libc: BoundLibc; asked: Set<string> } {
  const asked = new Set<string>()
  const c = library as CLibrary
  const find = (prototype: string) => {
    const name = /(\w+)\(/.exec(prototype)?.[1] as string
    asked.add(name)
    if (missing.includes(name)) throw new Error(`Cannot find function '${name}' in shared library`)
    return c.func(prototype)
  }
  return { libc: bindLibc({ ...c, func: find as CLibrary['func'] }), asked }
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
  it('that lacks nothing needs no word', () => {
    expect(describeLacks(bindWithout().libc)).toEqual([])
  })

  // As glibc 2.28.
  it('without posix_spawn_file_actions_addchdir_np serves as well', async () => {
    const { libc } = bindWithout('posix_spawn_file_actions_addchdir_np')
    expect(describeLacks(libc)).toEqual([])
    const { text, dir } = await runWith(libc)
    expect(text).toBe(`${messages}${dir}\n0022\n`)
  })

  it('without any of the newer functions keeps the boundaries of messages', async () => {
    const { libc } = bindWithout('posix_spawn_file_actions_addchdir_np', 'close_range', 'statx', 'memfd_create')
    expect((await runWith(libc)).text).toContain(messages)
  })

  it('loses with a function only what needs it, and says what follows', { timeout: 60_000 }, async () => {
    const inAll = Object.keys(bindWithout().libc).length
    for (const name of bindWithout().asked) {
      const { libc } = bindWithout(name)
      expect(Object.keys(libc).length, name).toBeGreaterThan(inAll / 2)
      const lacks = describeLacks(libc)
      expect(lacks.length > 0, name).toBe(Object.keys(libc).length < inAll)
      if (hasCalls(libc, ...REQUIRED.calls)) expect((await runWith(libc)).text, name).toContain(messages)
      else await expect(runWith(libc), name).rejects.toThrow(/the C library of this machine lacks .*no contract/)
    }
  })

  it('of which nothing can be called is told in one sentence', () => {
    expect(describeLacks(bindLibc(null))).toEqual([
      expect.stringMatching(/cannot be called here: no contract can be started/)
    ])
  })
})
