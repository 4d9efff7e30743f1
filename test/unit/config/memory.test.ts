import { mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises'
import { tmpdir, totalmem } from 'node:os'
import { dirname, join } from 'node:path'
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest'
import { shareMemory } from '../../../src/config/contract-memory.ts'
import { createContractDir, loadConfig } from '../../../src/config/index.ts'
import { readMemoryBytes } from '../../../src/config/machine-memory.ts'
import { DEFAULT_LIMITS } from '../../../src/contract/limits.ts'
import { resourceLimits } from '../../../src/contract/process/command.ts'

vi.mock('../../../src/config/machine-memory.ts', { spy: true })

const MIB = 1024 * 1024

let dir: string

beforeEach(async () => {
  dir = await mkdtemp(join(tmpdir(), 'hp-memory-'))
})

afterEach(async () => {
  await rm(dir, { recursive: true, force: true })
})

/** @param own lines of /proc/self/cgroup; @param mount one of /proc/self/mountinfo, with DIR for where the files are */
async function readWith(own: string, mount: string, files: Record<string, string>): Promise<number> {
  for (const [path, text] of Object.entries(files)) {
    await mkdir(dirname(join(dir, path)), { recursive: true })
    await writeFile(join(dir, path), `${text}\n`)
  }
  await writeFile(join(dir, 'own'), own)
  await writeFile(join(dir, 'mounts'), mount.replace('DIR', dir))
  return readMemoryBytes({ ownPath: join(dir, 'own'), mountsPath: join(dir, 'mounts') })
}

const V2 = '30 23 0:26 / DIR rw,relatime - cgroup2 cgroup2 rw'
const V1 = '40 36 0:36 / DIR rw,relatime - cgroup cgroup rw,memory'

describe('memory that the node and its contract have', () => {
  it('is that of the machine where nothing bounds it', async () => {
    expect(readMemoryBytes({ ownPath: join(dir, 'none'), mountsPath: join(dir, 'none') })).toBe(totalmem())
    expect(await readWith('0::/a\n', V2, { 'a/memory.max': 'max' })).toBe(totalmem())
    expect(await readWith('4:memory:/a\n', V1, { 'a/memory.limit_in_bytes': '9223372036854771712' })).toBe(totalmem())
  })

  it('is the least of what the groups above allow, version 2', async () => {
    const files = { 'a/b/c/memory.max': 'max', 'a/b/memory.max': String(60 * MIB), 'a/memory.max': String(90 * MIB) }
    expect(await readWith('0::/a/b/c\n', V2, files)).toBe(60 * MIB)
  })

  it('is the least of what the groups above allow, version 1', async () => {
    const files = { 'a/b/memory.limit_in_bytes': String(90 * MIB), 'a/memory.limit_in_bytes': String(60 * MIB) }
    expect(await readWith('5:cpu:/x\n4:hugetlb,memory:/a/b\n0::/\n', V1, files)).toBe(60 * MIB)
  })

  it('is that of a container which sees its own group at the top', async () => {
    const mount = V1.replace('0:36 /', '0:36 /docker/12ab')
    expect(await readWith('4:memory:/docker/12ab\n', mount, { 'memory.limit_in_bytes': String(70 * MIB) })).toBe(
      70 * MIB
    )
    expect(await readWith('0::/\n', V2, { 'memory.max': String(80 * MIB) })).toBe(80 * MIB)
  })
})

describe('the share of the contract', () => {
  const keys = { contractmemory: 1024 * MIB, sandboxtmpbytes: 64 * MIB }

  it('fits the machine unless hp.cfg sets it', () => {
    expect(shareMemory(keys, false, 8192 * MIB)).toEqual({ memoryBytes: 1024 * MIB, warning: null })
    expect(shareMemory(keys, false, 600 * MIB)).toEqual({ memoryBytes: 280 * MIB, warning: null })
  })

  it('is the limit that a loaded configuration has', async () => {
    const node = join(dir, 'node')
    await createContractDir(node, {})
    vi.mocked(readMemoryBytes).mockReturnValueOnce(300 * MIB)
    const { contract, warnings } = await loadConfig(node, { checkFiles: false })
    expect(contract.limits.memoryBytes).toBe(128 * MIB)
    expect(warnings.join()).toContain('has 300 MiB of memory')
  })

  it.each([
    [2, 512, 'node', ['bin/contract.mjs'], true],
    [2, 512, '/usr/bin/env', ['node', 'bin/contract.mjs'], true],
    [2, 512, 'bin/contract.mjs', [], true],
    [4, 1024, 'node', ['bin/contract.mjs'], true],
    [4, 512, 'node', ['bin/contract.mjs'], false],
    [4, 512, '/usr/bin/env', ['python3', 'bin/contract.py'], true],
    [4, 512, 'bin/contract', [], true]
  ])(
    'allows %i reads at once with %i MiB, for %s %j, resident: %s',
    async (reads, mib, binary, binargs, isResident) => {
      const node = join(dir, 'node')
      await createContractDir(node, { binary, binargs, extra: { binsettings: isResident ? ['resident=true'] : [] } })
      vi.mocked(readMemoryBytes).mockReturnValueOnce(mib * MIB)
      expect((await loadConfig(node, { checkFiles: false })).reads?.concurrency).toBe(reads)
    }
  )

  it.each([
    [64, 512, {}],
    [256, 4096, {}],
    [256, 512, { pubmaxallbuffers: 256 * MIB }]
  ])('lets slow users hold %i MiB of %i, with %j', async (held, mib, extra) => {
    const node = join(dir, 'node')
    await createContractDir(node, { extra })
    vi.mocked(readMemoryBytes).mockReturnValueOnce(mib * MIB)
    expect((await loadConfig(node, { checkFiles: false })).users.limits.totalBufferedBytes).toBe(held * MIB)
  })

  it('leaves Node.js the data that it reserves, unless hp.cfg sets the limit', async () => {
    const dataBytesWith = async (name: string, extra: Record<string, unknown>) => {
      await createContractDir(join(dir, name), { extra })
      vi.mocked(readMemoryBytes).mockReturnValueOnce(512e6)
      const { contract } = await loadConfig(join(dir, name), { checkFiles: false })
      const limits = resourceLimits({ ...DEFAULT_LIMITS, ...contract.limits }, { tasks: undefined })
      return limits.find(({ resource }) => resource === 'dataBytes')?.hard
    }
    expect(await dataBytesWith('default', {})).toBe(1024 * MIB)
    expect(await dataBytesWith('set', { contractmemory: 150 * MIB })).toBe(150 * MIB)
  })

  it('leaves enough for common runtimes, with a warning where the node then has too little', () => {
    const { memoryBytes, warning } = shareMemory(keys, false, 300 * MIB)
    expect(memoryBytes).toBe(128 * MIB)
    expect(warning).toMatch(/has 300 MiB of memory, too little for 128 MiB for the contract.*: give it more$/)
  })

  it('stays what hp.cfg sets, with a warning where that does not fit', () => {
    expect(shareMemory(keys, true, 8192 * MIB).warning).toBeNull()
    const { memoryBytes, warning } = shareMemory(keys, true, 600 * MIB)
    expect(memoryBytes).toBe(1024 * MIB)
    expect(warning).toContain(`set contractmemory to ${280 * MIB} or less`)
  })
})
