/** The table of the adapters' options: how they travel as arguments, and what a deploy inherits. */
import { describe, expect, it } from 'vitest'
import { parseArguments, toArguments } from '../../../src/adapters/arguments.js'
import { DEFAULT_DISPOSABLE as inherited } from '../../../src/adapters/http/disposable.js'
import type { AdapterOptions } from '../../../src/adapters/options.js'
import { makeTempDir } from '../../helpers/cluster.js'
import { deployOver } from '../../helpers/deploy-over.js'
import { writeTree } from '../../helpers/trees.js'

const parse = (pairs: string) => parseArguments(['http', ...pairs.split(' '), '--', 'app'])

describe("an adapter's arguments", () => {
  const options = {
    ...{ input: 'arguments' as const, keeplocks: true, maxbody: 8, reads: ['/a', '/b'], scratch: false },
    ...{ times: true, verbatim: false, writes: ['/*', '!/c'] }
  }
  const plain =
    'input=arguments keeplocks=true maxbody=8 reads=/a reads=/b scratch=false times=true verbatim=false writes=/* writes=!/c'

  it('are plain', () => {
    expect(toArguments({ name: 'http', options, words: ['app'] }).join(' ')).toBe(`http ${plain} -- app`)
    expect(parse(plain)?.options).toEqual(options)
    expect(parse('keepreader=true disposable= subcommands=a')?.options).toEqual({
      keepreader: true,
      disposable: [],
      subcommands: ['a']
    })
  })

  it('are read as release 0.11 wrote them', () => {
    const old = plain.replace(/\b(?!writes)(\w+=)/g, 'writes=/#$1').replace('=!', '=/#!')
    const lists = 'writes=/#inherited= writes=/#inherited=a%20b/ writes=/#subcommands=li writes=/#subcommands=st,a%20b'
    expect(parse(`${old} ${lists} writes=/#keepreader`)?.options).toEqual({
      ...options,
      ...{ inherited: ['a b/'], subcommands: ['list', 'a b'], keepreader: true }
    })
  })

  it("pass a later release's option on, and keep the others", () => {
    const command = parse('later=a/b timeout=2')
    expect(command).toMatchObject({ options: { timeout: 2 }, unknown: ['later=a/b'] })
    expect(toArguments(command!)).toContain('later=a/b')
    for (const wrong of ['timeout=0', 'home=1', 'input=x', 'word']) expect(parse(wrong), wrong).toBeNull()
  })
})

describe('a deploy', () => {
  const server = { times: true, portrule: 'lowest' }
  const before7 = { ...server, inherited, verbatim: false, keeplocks: true }

  it.each([
    ['http', 4, { ...before7, home: false, portrule: 'first' }],
    ['http', 5, { ...before7, home: false }],
    ['http', 6, before7],
    ['http', 8, { ...server, verbatim: false, keeplocks: true }],
    ['http', 9, { ...server, keeplocks: true }],
    ['http', 10, server],
    ['stdio', 5, { home: false, scratch: false, times: false }],
    ['stdio', 10, { scratch: false, times: false }],
    ['stdio', 11, { times: false }]
  ] as const)('over the %s adapter of release 0.%i adds %j, and so does the next', async (name, release, options) => {
    const first = await deployOver({ name, release }, { name })
    expect(first.options).toEqual(options)
    expect((await deployOver({ name, options: first.options }, { name })).options).toEqual(options)
  })

  it.each([
    ['stdio', 'home'],
    ['stdio', 'scratch'],
    ['stdio', 'times'],
    ['http', 'verbatim']
  ] as const)('under %s names "%s" until the project sets it', async (name, key) => {
    expect((await deployOver({ name, release: 5 }, { name })).notes.join()).toContain(`"${key}": true`)
    const { options, notes } = await deployOver({ name, release: 5 }, { name, options: { [key]: true } })
    expect([options[key], notes.join().includes(`"${key}": true`)]).toEqual([true, false])
  })

  it.each<[Partial<AdapterOptions>, Partial<AdapterOptions>]>([
    [{ stderr: true }, { stdout: false }],
    [{ stderr: true, stdout: true }, {}],
    [{ input: 'arguments' }, { keepcache: true }],
    [{ scratch: true }, { keepcache: true }],
    [{ scratch: true, disposable: ['*.log'] }, {}]
  ])('of a command of release 0.11 with %j adds %j', async (options, added) => {
    const now = { name: 'stdio', options } as const
    const first = await deployOver({ ...now, release: 11 }, now)
    expect(first.options).toEqual({ ...options, ...added, times: false })
    expect((await deployOver({ ...now, options: first.options }, now)).options).toEqual(first.options)
    expect((await deployOver({ name: 'stdio', release: 11 }, now)).options).toEqual({ ...options, times: false })
  })

  it('inherits only the home folder from the other adapter', async () => {
    const { options } = await deployOver({ name: 'stdio', release: 5 }, { options: { times: false } })
    expect(options).toEqual({ home: false, times: false })
  })

  it.each(['http', 'stdio'] as const)(
    'begins the times of files under %s only where all validators can keep them',
    async (name) => {
      const dir = writeTree(await makeTempDir(), { 'state/.hp-times': '' })
      const [plain, begun] = [{ name }, { name, options: { times: true } }]
      const timed = { options: { times: true }, notes: [] }
      expect(await deployOver(plain, plain)).toEqual(timed)
      expect(await deployOver(begun, plain, { dir, lacksWorld: true })).toEqual(timed)
      expect(await deployOver(plain, plain, { dir })).toEqual({ options: {}, notes: [] })
      await expect(deployOver(plain, begun, { wireVersion: 9 })).rejects.toThrow('upgrade them first')
      const notes = [expect.stringContaining('keep no modification times')]
      for (const obstacle of [{ wireVersion: 9 }, { lacksWorld: true }])
        expect(await deployOver(plain, plain, obstacle)).toEqual({ options: {}, notes })
      for (const options of [{ times: false }, { world: false }])
        expect(await deployOver(begun, { name, options })).toEqual({ options, notes: [] })
    }
  )
})
