import { execFileSync, spawnSync } from 'node:child_process'
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest'
import { needs } from '../../../helpers/needs.ts'
import { MEMORY_DIR, Sandbox } from './helpers.ts'

/** Reads a page through a shared mapping, then writes it: what databases do that write their files as memory. */
const CHANGE = `
import mmap, sys
with open(sys.argv[1], 'r+b') as file, mmap.mmap(file.fileno(), 0) as memory:
    memory[0] = memory[0] ^ 1
`
const isPossible = MEMORY_DIR !== undefined && spawnSync('python3', ['-c', 'import mmap']).status === 0

describe('a state in memory', { ...needs('python3, and a tmpfs at /dev/shm', isPossible), timeout: 60_000 }, () => {
  let box: Sandbox
  beforeEach(() => {
    box = new Sandbox(MEMORY_DIR)
  })
  afterEach(() => box.destroy(), 60_000)

  it('is read again by each scan, as a mapped file can change without its times', async () => {
    const store = await box.open()
    box.write('db', 'data')
    // As if it had been there for long: what was just written is looked at again anyway.
    const now = vi.spyOn(Date, 'now').mockReturnValue(Date.now() + 60_000)
    const { root } = await store.scan()
    now.mockRestore()
    await store.commit(root)
    execFileSync('python3', ['-c', CHANGE, box.path('db')])
    expect(box.read('db')).toBe('eata')
    expect(await store.scan()).toMatchObject({ changed: true })
    expect(await store.rollback()).toBe(root)
    expect(box.read('db')).toBe('data')
  })
})
