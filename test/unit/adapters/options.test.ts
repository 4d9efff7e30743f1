/** The table of the adapters' options: how they travel as arguments, and what a deploy adds. */
import { describe, expect, it } from 'vitest'
import { parseArguments, toArguments } from '../../../src/adapters/arguments.ts'
import { WIRE } from '../../../src/base/model/wire.ts'
import { makeTempDir } from '../../helpers/cluster.ts'
import { deployOver } from '../../helpers/deploy-over.ts'
import { writeTree } from '../../helpers/trees.ts'

const parse = (pairs: string) => parseArguments(['http', ...pairs.split(' '), '--', 'app'])

describe("an adapter's arguments", () => {
  const options = {
    ...{ input: 'arguments' as const, maxbody: 8, reads: ['/a', '/b'] },
    ...{ times: true, verbatim: false, writes: ['/*', '!/c'] }
  }
  const plain = 'input=arguments maxbody=8 reads=/a reads=/b times=true verbatim=false writes=/* writes=!/c'

  it('are plain', () => {
    expect(toArguments({ name: 'http', options, words: ['app'] }).join(' ')).toBe(`http ${plain} -- app`)
    expect(parse(plain)?.options).toEqual(options)
    expect(parse('keepreader=true disposable= subcommands=a')?.options).toEqual({
      keepreader: true,
      disposable: [],
      subcommands: ['a']
    })
  })

  it('are read as stored programs have them', () => {
    const old = plain.replace(/\b(?!writes)(\w+=)/g, 'writes=/#$1').replace('=!', '=/#!')
    const lists =
      'writes=/#disposable= writes=/#disposable=a%20b/ writes=/#subcommands=li writes=/#subcommands=st,a%20b'
    expect(parse(`${old} ${lists} writes=/#keepreader`)?.options).toEqual({
      ...options,
      ...{ disposable: ['a b/'], subcommands: ['list', 'a b'], keepreader: true }
    })
  })

  it('carry any entry of a list, and tell an empty list of disposable paths from none', () => {
    for (const disposable of [[], ['größe 100%/', 'a=b']]) {
      const options = { disposable, subcommands: ['remote add', 'a,b%2C'], writes: ['/#top'], keepreader: true }
      const args = toArguments({ name: 'http', options, words: ['app'] })
      expect(args.filter((each) => each.startsWith('writes='))).toEqual(['writes=/#top'])
      expect(parseArguments(args)?.options).toEqual(options)
    }
  })

  it('keep the other options beside retired ones, which they do not pass on', () => {
    const command = parse('keeplocks=true maxbody=8 portrule=first scratch=false writes=/#keepcache=true')!
    expect([command.options, command.unknown]).toEqual([{ maxbody: 8 }, undefined])
    expect(toArguments(command)).toEqual(['http', 'maxbody=8', '--', 'app'])
  })

  it("pass a later release's option on, and keep the others", () => {
    const command = parse('later=a/b timeout=2')
    expect(command).toMatchObject({ options: { timeout: 2 }, unknown: ['later=a/b'] })
    expect(toArguments(command!)).toContain('later=a/b')
    for (const wrong of ['timeout=0', 'home=1', 'input=x', 'word']) expect(parse(wrong), wrong).toBeNull()
  })
})

describe('a deploy', () => {
  it('passes nothing on from the program in force', async () => {
    const old = { release: 12, options: { home: false }, unknown: ['keeplocks=true'], words: ['other'] }
    expect(await deployOver(old, { options: { times: false } })).toEqual({ options: { times: false }, notes: [] })
  })

  it('leaves no hashing of keys to begin when the wire version rises', async () => {
    const options = { hashkeys: true, times: false }
    expect(await deployOver({}, { options })).toEqual({ options, notes: [] })
    expect(await deployOver({}, { options }, { wireVersion: WIRE.hashedKeys - 1 })).toEqual({
      options: { times: false },
      notes: [expect.stringContaining('Idempotency-Key unchanged')]
    })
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
      const notes = [expect.stringContaining('keep no modification times')]
      expect(await deployOver(plain, plain, { lacksWorld: true })).toEqual({ options: {}, notes })
      for (const options of [{ times: false }, { world: false }])
        expect(await deployOver(begun, { name, options })).toEqual({ options, notes: [] })
    }
  )
})
