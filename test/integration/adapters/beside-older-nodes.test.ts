/** Nodes of release 0.11 parse the arguments of today's adapter, and search its file. */
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { buildSync } from 'esbuild'
import { expect, it } from 'vitest'
import { toArguments } from '../../../src/adapters/arguments.js'
import { type AdapterOptions, OPTION_ROWS } from '../../../src/adapters/options.js'
import { makeTempDir } from '../../helpers/cluster.js'
import { checkOut, hasCommit } from '../../helpers/old-release.js'

const RELEASE = '5118f68b'
const LISTS = {
  ...{ writes: ['/*', '!/a'], reads: ['/b'], disposable: ['größe/'], inherited: [], local: ['bin/log/'] },
  ...{ data: ['bin/db'], subcommands: ['remote add', 'a,b'], input: 'arguments', portrule: 'only' }
}

it('release 0.11 reads every option that it knows', async ({ skip }) => {
  skip(!hasCommit(RELEASE), `this clone lacks commit ${RELEASE}: \`git fetch --unshallow\` brings it`)
  const dir = await makeTempDir()
  checkOut(RELEASE, ['src/adapters', 'src/sdk', 'src/base/model'], dir)
  const outfile = join(dir, 'options.mjs')
  buildSync({
    entryPoints: [join(dir, 'src/adapters/options.ts')],
    bundle: true,
    platform: 'node',
    format: 'esm',
    outfile
  })
  const old = await import(outfile)
  const values = [...OPTION_ROWS].map(([key, { range }]) => [key, Reflect.get(LISTS, key) ?? range?.[1] ?? true])
  const { entropy, stdout, keepcache, ...options }: Required<AdapterOptions> = Object.fromEntries(values)
  expect(old.parseArguments(toArguments({ name: 'http', options, words: ['app'] })).options).toEqual(options)
  const later = toArguments({ name: 'http', options: { entropy, stdout, keepcache, maxbody: 2 }, words: ['app'] })
  expect(old.parseArguments(later).options.maxbody).toBe(2)
  const adapter = readFileSync('dist/program/hp-adapter.mjs', 'utf8')
  for (const text of [old.VERBATIM_ARGUMENT, old.LOCKS_ARGUMENT, old.SCRATCH_ARGUMENT, 'hp-wrote'])
    expect(adapter.includes(text), text).toBe(true)
})
