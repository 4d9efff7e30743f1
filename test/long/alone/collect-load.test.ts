import { mkdir, readFile, writeFile } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { expect, it } from 'vitest'
import { renderLibraries } from '../../../src/cli/project/libraries.ts'
import { Cluster, makeTempDir } from '../../helpers/cluster.ts'

const NODE = `import { serve } from './hp-contract.mjs'
serve(async (_, { party, hash }) => ({ hash, values: Object.keys(await party.collect(1)).length }))`
const PYTHON = `from hp_contract import serve
serve(lambda _, ledger: {"hash": ledger.hash, "values": len(ledger.party.collect(1))})`
const BURST = 40

it.for([
  ['node', 'bin/contract.mjs', NODE],
  ['python', 'bin/contract.py', PYTHON]
] as const)(
  'requests that each collect share ledgers while a validator is down: %s',
  async ([language, main, source]) => {
    const dir = await makeTempDir()
    const manifest = await readFile(new URL(`../../../templates/${language}/contract.json`, import.meta.url), 'utf8')
    const files = new Map(await renderLibraries([language]))
    for (const [path, text] of files.set('contract.json', manifest.replace('{{name}}', 'signers')).set(main, source)) {
      await mkdir(dirname(join(dir, path)), { recursive: true })
      await writeFile(join(dir, path), text)
    }
    const cluster = await Cluster.start({ contract: dir })
    const url = `${cluster.nodes[0]?.userUrl.replace('ws', 'http')}/v1/request`
    const ask = async () =>
      (await (await fetch(url, { method: 'POST', body: 'x' })).json()) as { hash: string; values: number }
    await cluster.waitUntil('all values', async () => (await ask()).values === 4)
    await cluster.nodes[3]?.kill()
    // A request that has a ledger to itself meets the whole pause.
    for (let count = 0; count < 4; count++) await ask()
    const answers = await Promise.all(Array.from({ length: BURST }, ask))
    expect(answers.map(({ values }) => values)).toEqual(Array(BURST).fill(3))
    expect(new Set(answers.map(({ hash }) => hash)).size).toBeLessThan(BURST)
  }
)
