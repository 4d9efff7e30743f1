import { join } from 'node:path'
import { pino } from 'pino'
import { describe, expect, it } from 'vitest'
import * as pb from '../../../../src/base/codec/pb/join.ts'
import { createContractDir, loadConfig } from '../../../../src/config/index.ts'
import { FileFetch } from '../../../../src/governance/join/fetch-files.ts'
import { serveJoining } from '../../../../src/governance/join/join-services.ts'
import { holds } from '../../../../src/governance/programs/files.ts'
import { PIECE_BYTES } from '../../../../src/governance/programs/manifest.ts'
import type { Network, RequestHandler } from '../../../../src/network/index.ts'
import type { LedgerStore } from '../../../../src/storage/ledger/index.ts'
import { makeTempDir } from '../../../helpers/cluster.ts'
import { pnpmTree, type Tree, writeTree } from '../../../helpers/trees.ts'

const { signal } = new AbortController()

/** Connects a joining node to a founder whose node directory has the tree. */
async function connect(tree: Tree) {
  const dir = join(await makeTempDir(), 'founder')
  await createContractDir(dir, { binary: 'bin/run' })
  const config = await loadConfig(writeTree(dir, { 'bin/run': '#!/bin/sh\n', ...tree }))
  const handlers = new Map<string, RequestHandler>()
  const handle = (name: string, _version: number, _limits: object, handler: RequestHandler) =>
    handlers.set(name, handler)
  const founder = { handle } as unknown as Network
  await serveJoining(founder, config, {} as LedgerStore, pino({ level: 'silent' }))
  const asked: pb.ContractRequest[] = []
  const request = (_: string, name: string, body: Uint8Array) => {
    asked.push(pb.ContractRequest.decode(body))
    return handlers.get(name)?.(body, 'joiner', signal)
  }
  const network = { request } as unknown as Network
  const fetch = new FileFetch({ network, sources: () => ['founder'], signal })
  const fetchAll = async () => {
    const [manifest, target] = [await fetch.manifest(), await makeTempDir()]
    await fetch.files(manifest.files, target)
    expect(await holds(target, manifest)).toBe(true)
    return manifest
  }
  return { asked, fetchAll }
}

const manyFiles = (count: number): Tree =>
  Object.fromEntries(Array.from({ length: count }, (_, index) => [`bin/lib/${index}`, index === 7 ? '' : `${index}`]))

describe('a joining node', () => {
  it('gets many files in few requests, and the links between them', async () => {
    const tree = { ...manyFiles(300), ...pnpmTree('bin/node_modules'), 'bin/large': 'x'.repeat(PIECE_BYTES + 1) }
    const { asked, fetchAll } = await connect(tree)
    expect((await fetchAll()).files).toHaveLength(307)
    expect(asked).toHaveLength(1 + 2 + 3)
  })
})
