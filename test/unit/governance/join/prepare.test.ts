import { mkdtemp, open, readFile, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, it, onTestFinished, vi } from 'vitest'
import { encodeGenesis } from '../../../../src/base/codec/index.ts'
import * as pb from '../../../../src/base/codec/pb/join.ts'
import { blake3Hex } from '../../../../src/base/crypto/index.ts'
import { FileFetch } from '../../../../src/governance/join/fetch-files.ts'
import { readInvitation } from '../../../../src/governance/join/prepare.ts'
import type { Network } from '../../../../src/network/index.ts'
import { GENESIS } from '../../storage/ledger/chain.ts'

it('joins no network that began with a validator that nobody can be', () => {
  const invite = (unl: string[]) => {
    const genesis = Uint8Array.from(encodeGenesis({ ...GENESIS, config: { ...GENESIS.config, unl } }))
    return readInvitation(pb.Invitation.encode({ genesis, seq: 5 }), 'a peer')
  }
  expect(invite(GENESIS.config.unl)).toEqual(GENESIS)
  expect(() => invite(['00'.repeat(32), ...GENESIS.config.unl])).toThrow(
    /^a peer describes a network .* validator 0+, whose key is of small order/
  )
})

it('writes files of the contract whole, although the disk takes less of them at a time', async () => {
  const dir = await mkdtemp(join(tmpdir(), 'hp-join-'))
  onTestFinished(() => rm(dir, { recursive: true, force: true }))
  const handle = await open(join(dir, 'any'), 'w')
  const handles = Object.getPrototypeOf(handle)
  await handle.close()
  const { write } = handles
  const short = vi.spyOn(handles, 'write').mockImplementation(function (this: unknown, ...args: unknown[]) {
    return write.call(this, (args[0] as Uint8Array).subarray(0, 3))
  })
  onTestFinished(() => short.mockRestore())
  const content = Uint8Array.from(Buffer.from('a program'))
  const network = { request: async () => pb.ContractPiece.encode({ content }) } as unknown as Network
  const file = { path: 'bin/run', bytes: content.length, executable: true, hash: blake3Hex(content) }
  const { signal } = new AbortController()
  await new FileFetch({ network, sources: () => ['11'.repeat(32)], signal }).files([file], dir)
  expect(await readFile(join(dir, 'bin/run'), 'utf8')).toBe('a program')
})
