import {
  chmodSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  utimesSync,
  writeFileSync
} from 'node:fs'
import os, { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest'
import { load, nameOf } from '../../../src/cli/start/compiled.ts'

const NAME = nameOf('node')

const scriptOf = (word: string): string =>
  `(function (exports, require, module, __filename, __dirname) { globalThis.said = ${JSON.stringify(word)} + typeof require })`

describe('the compiled form of the program', () => {
  let dir = ''
  let file = ''
  let own = ''

  beforeEach(() => {
    dir = mkdtempSync(join(tmpdir(), 'hp-p2p-compiled-'))
    mkdirSync(join(dir, 'program'))
    file = join(dir, 'program', 'main.cjs')
    own = join(dir, 'own', 'hp-p2p')
    writeFileSync(file, scriptOf('one '))
  })
  afterEach(() => rmSync(dir, { recursive: true, force: true }))

  const said = (program: ReturnType<typeof load>): unknown => {
    program.run()
    return (globalThis as { said?: unknown }).said
  }

  it('is writable only by its owner under any umask, and evicts the oldest caches', () => {
    const old = Array.from({ length: 8 }, (_, tag) => join(dir, 'program', `main.compiled-node-${tag}`))
    for (const [age, path] of old.entries()) {
      writeFileSync(path, '')
      utimesSync(path, 100 - age, 100 - age)
    }
    const umask = process.umask(0)
    try {
      load(file, 'node', own).keep()
    } finally {
      process.umask(umask)
    }
    expect(statSync(join(dir, 'program', NAME)).mode & 0o022).toBe(0)
    expect(old.filter((path) => !existsSync(path))).toEqual(old.slice(-1))
  })

  it('is kept beside the program and used by the next process', () => {
    const first = load(file, 'node', own)
    expect([first.isKept, said(first)]).toEqual([false, 'one function'])
    first.keep()
    const second = load(file, 'node', own)
    expect([second.isKept, said(second)]).toEqual([true, 'one function'])
    expect(existsSync(own)).toBe(false)
    expect(readdirSync(join(dir, 'program'))).toEqual(['main.cjs', NAME])
  })

  it('is complete after six processes of its kind have added to it', () => {
    for (let generation = 0; generation < 6; generation++) {
      const program = load(file, 'node', own)
      expect(program.isComplete).toBe(false)
      program.keep()
    }
    expect(load(file, 'node', own).isComplete).toBe(true)
    expect(load(file, 'command', own).isKept).toBe(false)
  })

  it('is not needed by a user who has no home', () => {
    vi.stubEnv('XDG_CACHE_HOME', undefined)
    // As it does without HOME for a user whom the system does not know.
    const homedir = vi.spyOn(os, 'homedir').mockImplementation(() => {
      throw new Error('uv_os_homedir returned ENOENT')
    })
    try {
      expect(said(load(file, 'node'))).toBe('one function')
      expect(homedir).toHaveBeenCalled()
    } finally {
      homedir.mockRestore()
      vi.unstubAllEnvs()
    }
  })

  it('is left out for another program of the same length, and when it is damaged', () => {
    load(file, 'node', own).keep()
    writeFileSync(file, scriptOf('two '))
    const changed = load(file, 'node', own)
    expect([changed.isKept, said(changed)]).toEqual([false, 'two function'])
    writeFileSync(file, scriptOf('one '))
    expect(load(file, 'node', own).isKept).toBe(true)
    const kept = join(dir, 'program', NAME)
    const bytes = readFileSync(kept)
    for (const damaged of [
      bytes.subarray(0, 10),
      bytes.subarray(0, -1),
      Buffer.concat([bytes, bytes]),
      Buffer.alloc(0)
    ]) {
      writeFileSync(kept, damaged)
      const program = load(file, 'node', own)
      expect([program.isKept, said(program)]).toEqual([false, 'one function'])
    }
  })

  it('is kept in a folder of the user when it cannot be beside the program, or nowhere', () => {
    // In its place lies a folder, which not even root can write to as a file.
    mkdirSync(join(dir, 'program', NAME, 'taken'), { recursive: true })
    load(file, 'node', own).keep()
    expect(load(file, 'node', own).isKept).toBe(true)
    // Others could put a program of theirs there.
    chmodSync(own, 0o777)
    expect(load(file, 'node', own).isKept).toBe(false)
    writeFileSync(join(dir, 'nowhere'), '')
    const program = load(file, 'node', join(dir, 'nowhere', 'hp-p2p'))
    program.keep()
    expect(said(program)).toBe('one function')
  })
})
