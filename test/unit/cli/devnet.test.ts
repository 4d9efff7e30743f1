import { access, chmod, mkdir, mkdtemp, readdir, readFile, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest'
import { type NetworkOptions, openNetwork } from '../../../src/cli/devnet/network.ts'
import { finishCli, startCli } from './run-cli.ts'

vi.setConfig({ testTimeout: 60_000 })

let base: string
let dir: string

beforeEach(async () => {
  base = await mkdtemp(join(tmpdir(), 'hp-devnet-test-'))
  dir = join(base, 'net')
})

afterEach(async () => {
  await rm(base, { recursive: true, force: true })
})

const open = (contract?: string, more: Partial<NetworkOptions> = {}) =>
  openNetwork({ dir, nodes: 2, basePort: undefined, contract, ...more })

async function writeProgram(path: string, text: string): Promise<string> {
  await writeFile(path, text)
  await chmod(path, 0o755)
  return path
}

describe('the directory of a devnet', () => {
  it('is opened again by the command that made it, with its state and the program as it is now', async () => {
    const program = await writeProgram(join(base, 'My Contract.sh'), '#!/bin/sh\n')
    const made = await open(program)
    await writeFile(join(dir, 'node2/state/kept'), '')
    await writeProgram(program, '#!/bin/sh\nexit 0\n')
    const { isNew, ...again } = await open(program)
    expect({ isNew: !isNew, ...again }).toEqual(made)
    expect(isNew).toBe(false)
    expect(await readFile(join(dir, 'node2/bin/My Contract.sh'), 'utf8')).toBe('#!/bin/sh\nexit 0\n')
    await access(join(dir, 'node2/state/kept'))
  })

  it('is opened again without a contract, and not with another one', async () => {
    await open('counter')
    expect(await open(undefined, { nodes: undefined })).toMatchObject({ isNew: false, nodes: 2, contract: 'counter' })
    await expect(open('echo')).rejects.toThrow(
      `${dir} holds a network with the contract counter, not echo: leave out --contract to keep using it`
    )
    expect(await open('counter')).toMatchObject({ isNew: false })
  })

  it('knows the new ports of its nodes, also when the contract cannot be built then', async () => {
    const folder = join(base, 'broken')
    await mkdir(folder)
    const manifest = { name: 'broken', description: '', binary: 'bin/run', binargs: '', sample: [] }
    const writeManifest = (more: object) =>
      writeFile(join(folder, 'contract.json'), JSON.stringify({ ...manifest, ...more }))
    await mkdir(join(folder, 'bin'))
    await writeProgram(join(folder, 'bin/run'), '#!/bin/sh\n')
    await writeManifest({})
    const { basePort } = await open(folder)
    await writeManifest({ build: ['false'] })
    const moved = basePort + 20
    await expect(open(folder, { basePort: moved })).rejects.toThrow('broken could not be built')
    const portOf = async (node: string): Promise<number> =>
      JSON.parse(await readFile(join(dir, node, 'cfg/hp.cfg'), 'utf8')).pubport
    expect(await portOf('node1')).toBe(moved)
    expect(JSON.parse(await readFile(join(dir, 'devnet.json'), 'utf8')).basePort).toBe(moved)
    expect(await open()).toMatchObject({ isNew: false, basePort: moved })
  })

  it('is not moved to ports that there are not', async () => {
    await open()
    await expect(open(undefined, { basePort: 65_530 })).rejects.toThrow('--base-port 65530 leaves no room for 2 nodes')
  })

  it('has nothing in it after Ctrl-C while the contract is built', async () => {
    const [folder, started] = [join(base, 'slow'), join(base, 'started')]
    await mkdir(folder)
    const build = ['sh', '-c', `touch ${started}; exec sleep 1000`]
    const manifest = { name: 'slow', description: '', binary: 'bin/slow', binargs: '', sample: [], build }
    await writeFile(join(folder, 'contract.json'), JSON.stringify(manifest))
    const child = startCli(['devnet', '--dir', dir, '--contract', folder], { TMPDIR: base })
    const finished = finishCli(child)
    await expect
      .poll(
        () =>
          access(started).then(
            () => true,
            () => false
          ),
        { timeout: 50_000 }
      )
      .toBe(true)
    child.kill('SIGINT')
    expect(await finished).toEqual({ code: 1, out: '', err: 'hp-p2p: stopped\n' })
    expect(await readdir(dir)).toEqual([])
    expect((await readdir(base)).sort()).toEqual(['net', 'slow', 'started'])
  })
})
