import { execFileSync } from 'node:child_process'
import { mkdir, mkdtemp, rm, symlink, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, beforeEach, describe, expect, test } from 'vitest'
import * as pb from '../../../../src/base/codec/pb/join.ts'
import { blake3Hex } from '../../../../src/base/crypto/index.ts'
import { createContractDir, loadConfig, type NodeConfig } from '../../../../src/config/index.ts'
import {
  CONTRACT_BYTES_MAX,
  CONTRACT_FILES_MAX,
  type ContractManifest,
  decodeManifest,
  encodeManifest,
  linkEntry,
  manifestHash,
  PIECE_BYTES
} from '../../../../src/governance/programs/manifest.ts'
import { readManifest, readPiece } from '../../../../src/governance/programs/published.ts'

const file = (path: string, bytes = 1) => ({ path, bytes, executable: false, hash: '01'.repeat(32) })
const manifest = (...files: ReturnType<typeof file>[]): ContractManifest => ({ binary: 'bin/x', args: ['a b'], files })

describe('the manifest of a contract', () => {
  test('comes back as it was, and another one has another hash', () => {
    const one = manifest(file('bin/a'), file('bin/b/c'))
    expect(decodeManifest(encodeManifest(one))).toEqual(one)
    expect(manifestHash(one)).not.toBe(manifestHash({ ...one, args: ['a', 'b'] }))
  })

  test.each([
    '../x',
    'bin',
    'bin/',
    'bin/../x',
    'bin/./x',
    'bin//x',
    '/bin/x',
    'cfg/hp.cfg',
    'bin/a\\..\\b',
    'bin/a\0b',
    `bin/${'x'.repeat(2000)}`
  ])('is refused with the path %j', (path) => {
    expect(() => decodeManifest(encodeManifest(manifest(file(path))))).toThrow('is not a path in bin/')
  })

  test.each([
    ['leads out of bin/', [linkEntry('bin/l', 'cfg/hp.cfg')], 'is not a path in bin/'],
    ['leads nowhere', [linkEntry('bin/l', 'bin/none')], 'leads to no file or folder'],
    ['leads to a link', [file('bin/a'), linkEntry('bin/k', 'bin/a'), linkEntry('bin/l', 'bin/k')], 'leads to no file'],
    [
      'has a file below it',
      [file('bin/d/a'), linkEntry('bin/l', 'bin/d'), file('bin/l.x'), file('bin/l/b')],
      'also a folder'
    ]
  ])('is refused with a link that %s', (_, files, words) => {
    expect(() => decodeManifest(encodeManifest(manifest(...files)))).toThrow(words)
  })

  test.each([
    ['sandbox=off'],
    ['sandboxnetwork=none'],
    ['contractfiles=0100'],
    ['contractfiles=100', 'contractfiles=200']
  ])('is refused with the settings %s', (...settings) => {
    expect(() => decodeManifest(encodeManifest({ ...manifest(), settings }))).toThrow("the program's settings")
  })

  test('has the hash that release 0.2 gave it', () => {
    expect(manifestHash(manifest(file('bin/a'), file('bin/b/c')))).toBe(
      'fe10c281ab98cb7610fc39ecf29bc55c03f2198f1a0f27a13aa35aee3bb373fa'
    )
  })

  test('is refused out of order, with a path twice, with too much of anything, and when it is garbage', () => {
    expect(() => decodeManifest(encodeManifest(manifest(file('bin/b'), file('bin/a'))))).toThrow()
    expect(() => decodeManifest(encodeManifest(manifest(file('bin/a'), file('bin/a'))))).toThrow()
    const half = CONTRACT_BYTES_MAX / 2 + 1
    expect(() => decodeManifest(encodeManifest(manifest(file('bin/a', half), file('bin/b', half))))).toThrow(
      'more than'
    )
    const many = Array.from({ length: CONTRACT_FILES_MAX + 1 }, (_, index) =>
      file(`bin/${String(index).padStart(5, '0')}`)
    )
    expect(() => decodeManifest(encodeManifest(manifest(...many)))).toThrow()
    expect(() => decodeManifest(Buffer.from('garbage'))).toThrow()
    const short = pb.ContractManifest.encode({
      binary: 'x',
      binargs: [],
      files: [{ path: 'bin/a', bytes: 1, executable: false, hash: new Uint8Array(31), link: '' }]
    })
    expect(() => decodeManifest(short)).toThrow('hash of bin/a')
  })
})

describe('the files of a contract', () => {
  let root: string
  let config: NodeConfig

  beforeEach(async () => {
    root = await mkdtemp(join(tmpdir(), 'hp-contract-files-'))
    const dir = join(root, 'node')
    await createContractDir(dir, { binary: 'bin/run' })
    config = await loadConfig(dir, { checkFiles: false })
    await writeFile(join(dir, 'bin', 'run'), 'program', { mode: 0o755 })
    await mkdir(join(dir, 'bin', 'lib'))
    await writeFile(join(dir, 'bin', 'lib', 'large'), Buffer.alloc(PIECE_BYTES + 5, 'x'))
    await writeFile(join(root, 'secret'), 'secret')
    await symlink(join(root, 'secret'), join(dir, 'bin', 'outside'))
    await symlink('run', join(dir, 'bin', 'inside'))
    await symlink('nowhere', join(dir, 'bin', 'dangling'))
    await symlink('../cfg/hp.cfg', join(dir, 'bin', 'key'))
  })
  afterEach(() => rm(root, { recursive: true, force: true }))

  test('are listed with the links inside, and without what lies outside', async () => {
    const { binary, files } = await readManifest(config)
    expect(binary).toBe('bin/run')
    expect(files.map(({ path, executable, link }) => [path, link ?? executable])).toEqual([
      ['bin/inside', 'bin/run'],
      ['bin/lib/large', false],
      ['bin/run', true]
    ])
    expect(files.find(({ path }) => path === 'bin/run')?.hash).toBe(blake3Hex(Buffer.from('program')))
  })

  test('are read in pieces, and nothing else is', async () => {
    expect((await readPiece(config, ['bin/lib/large'], 0)).length).toBe(PIECE_BYTES)
    expect((await readPiece(config, ['bin/lib/large'], PIECE_BYTES)).length).toBe(5)
    expect((await readPiece(config, ['bin/lib/large'], PIECE_BYTES * 9)).length).toBe(0)
    for (const path of ['cfg/hp.cfg', 'bin/../cfg/hp.cfg', 'bin/outside', 'bin/dangling', 'bin/none', '']) {
      await expect(readPiece(config, [path], 0), path).rejects.toThrow()
    }
  })

  test('do not include secrets that lie in bin/, under whatever name they are asked for', async () => {
    const bin = join(config.dir, 'bin')
    for (const name of ['.env', '.token', 'lib/.env.local', '../.env']) await writeFile(join(bin, name), 'secret')
    await symlink('.token', join(bin, 'alias'))
    await symlink('../.env', join(bin, 'beside'))
    await symlink('run', join(bin, '.named'))
    const withheld: string[] = []
    const { files } = await readManifest(config, (words) => withheld.push(words))
    expect(files.map(({ path }) => path)).toEqual(['bin/inside', 'bin/lib/large', 'bin/run'])
    expect(withheld.join()).toContain('bin/lib/.env.local')
    for (const name of ['.env', '.token', 'lib/.env.local', 'alias', 'beside', '.named'])
      await expect(readPiece(config, ['bin/run', `bin/${name}`], 0), name).rejects.toThrow('there is no file')
  })

  test('fill one piece at most, however many are asked for', async () => {
    expect((await readPiece(config, Array(5).fill('bin/lib/large'), 0)).length).toBe(PIECE_BYTES)
  })

  test('do not include a pipe: whoever asked for it would keep a thread of this node for good', async () => {
    execFileSync('mkfifo', [join(config.dir, 'bin', 'pipe')])
    await expect(readPiece(config, ['bin/pipe'], 0)).rejects.toThrow('there is no file bin/pipe')
  })
})
