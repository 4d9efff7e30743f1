/** GETs that write through `mmap`, at a real node. */
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { GalleryNetwork } from '../../gallery/network.ts'
import { makeTempDir } from '../../helpers/cluster.ts'
import { MAPPED_WRITES, serverOf } from '../../helpers/mapped-writes.ts'
import { NEEDS_PYTHON } from '../../helpers/needs.ts'
import { writeTree } from '../../helpers/trees.ts'

const PROJECT = {
  'contract.json': JSON.stringify({
    adapter: 'http',
    binary: '/usr/bin/python3',
    binargs: ['bin/app.py'],
    adapteroptions: { timeout: 19, shutdown: false, keepreader: 'sqlite' }
  }),
  'bin/app.py': serverOf('ready = None'),
  'state/z/store': '\0'.repeat(8192),
  'state/large': '\0'.repeat(16 * 2 ** 20),
  // With so many files, the copy is not listed after each read.
  ...Object.fromEntries(Array.from({ length: 1100 }, (_, at) => [`state/a/${at}`, '']))
}

it('keeps each kind of write, in memory and after the move to the disk', {
  ...NEEDS_PYTHON,
  timeout: 600_000
}, async () => {
  const [project, dir] = [writeTree(await makeTempDir(), PROJECT), join(await makeTempDir(), 'net')]
  await GalleryNetwork.with({ project, dir, nodes: 1, timeout: 60 }, async (network) => {
    const ask = async (code: string, method = 'GET'): Promise<string> => {
      const response = await fetch(network.originOf(0), { method, headers: { code } })
      expect(response.ok || (await response.text())).toBe(true)
      return await response.text()
    }
    const isInMemory = async (code: string) =>
      (await ask(`${code}; answer = os.popen("stat -fc %T .").read()`)) === 'tmpfs\n'
    const agreedSum = async () => Number(await ask('answer = sum(open(P, "rb").read())', 'POST'))
    const tryAll = async () => {
      for (const [name, prepare, write] of MAPPED_WRITES) {
        const before = await agreedSum()
        await network.settle()
        await ask(`${prepare}; ready = "${name}"`)
        // The server for ledgers has not got the preparation.
        await ask(`ready == "${name}" or exec("${prepare}"); ${write}`)
        expect.soft(await agreedSum(), name).toBe(before + 1)
      }
    }
    await tryAll()
    for (let read = 0; read < 8; read++) expect(await isInMemory('open("large", "r+").close()')).toBe(true)
    await expect.poll(() => isInMemory('large = open_map("large")'), { timeout: 120_000 }).toBe(false)
    await tryAll()
    expect(await isInMemory('pass')).toBe(false)
  })
})
