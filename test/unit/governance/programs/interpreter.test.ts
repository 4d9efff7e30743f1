import { mkdirSync, writeFileSync } from 'node:fs'
import { delimiter, dirname, join } from 'node:path'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { createContractDir, loadConfig } from '../../../../src/config/index.ts'
import { resolveBinary } from '../../../../src/contract/binary.ts'
import { CONTRACT_PATH } from '../../../../src/contract/process/command.ts'
import { findProgram, ProgramStore } from '../../../../src/governance/deploy/store.ts'
import { findDeployedBinary } from '../../../../src/governance/programs/command.ts'
import { makeTempDir } from '../../../helpers/cluster.ts'

const SYSTEM_SHELL = resolveBinary('/nonexistent', 'sh', CONTRACT_PATH)
const find = (binary: string, original: string) => findDeployedBinary({ binary, args: [] }, original)

async function install(path: string, isOnPath = false): Promise<string> {
  const file = join(await makeTempDir(), path)
  mkdirSync(dirname(file), { recursive: true })
  writeFileSync(file, '', { mode: 0o755 })
  if (isOnPath) vi.stubEnv('PATH', dirname(file) + delimiter + process.env.PATH)
  onTestFinished(() => void vi.unstubAllEnvs())
  return file
}

describe("a deployed program's bare command", () => {
  it.each(['sh', 'sh5.2'])("is the first program's %s, wherever that lies", async (name) => {
    await install('conda/sh', true)
    const original = await install(`own/${name}`)
    expect(await find('sh', original)).toBe(original)
    expect(await find('/on/another/machine/sh', original)).toBe(original)
  })

  it("is otherwise the one on the node's PATH, before the system's", async () => {
    const onPath = await install('conda/sh', true)
    for (const original of [await install('own/shred'), 'bin/sh', '/gone/sh'])
      expect(await find('sh', original)).toBe(onPath)
  })

  it("is the system's if the PATH has only a version manager's shim, or nothing", async () => {
    await install('shims/sh', true)
    expect(await find('sh', 'bin/run')).toBe(SYSTEM_SHELL)
    vi.stubEnv('PATH', '')
    expect(await find('sh', 'bin/run')).toBe(SYSTEM_SHELL)
  })
})

it('a deployed program keeps a path that it names', async () => {
  const original = await install('own/sh')
  for (const binary of [SYSTEM_SHELL, 'bin/sh']) expect(await find(binary, original)).toBe(binary)
})

describe("a command that loads hp.cfg without checking its files finds the node's interpreter", () => {
  async function findFor(original: string, deployed: string): Promise<string | undefined> {
    const dir = join(await makeTempDir(), 'node')
    await createContractDir(dir, { binary: original })
    const verified = vi
      .spyOn(ProgramStore.prototype, 'verified')
      .mockResolvedValue({ binary: deployed, args: [], files: [] })
    onTestFinished(() => verified.mockRestore())
    return (await findProgram(await loadConfig(dir, { checkFiles: false }), 'ab'.repeat(32)))?.binary
  }

  it('by the bare name in hp.cfg', async () => {
    const original = await install('bin/python3.12', true)
    await install('bin/python3', true)
    expect(await findFor('python3.12', 'python3')).toBe(original)
  })

  it("although the operator's PATH has a version manager's shim", async () => {
    await install('shims/sh', true)
    expect(await findFor('sh', 'sh')).toBe(SYSTEM_SHELL)
  })
})
