/**
 * Transfers deployed programs between nodes: both sides of the protocol `program` (protocols/deploy.md). A node fetches
 * a program when its operator approves it or a ledger needs it. Any peer may supply it, because the program's hash
 * authenticates the manifest, and the manifest authenticates each file.
 */

import { hashOf } from '../../base/codec/index.ts'
import type { Hash } from '../../base/model/index.ts'
import { BoundedMap } from '../../base/util/collections/index.ts'
import { NodeError } from '../../base/util/node-error.ts'
import { JOIN_SERVICES } from '../../network/fetch/service-names.ts'
import type { Network } from '../../network/index.ts'
import { FileFetch, type FileFetchOptions } from '../join/fetch-files.ts'
import { serveFiles } from '../join/join-services.ts'
import { type ContractManifest, encodeManifest } from '../programs/manifest.ts'
import { readPieceBelow } from '../programs/published.ts'
import type { ProgramStore } from './store.ts'

const MANIFESTS_CACHED = 4

export async function servePrograms(network: Network, store: ProgramStore): Promise<void> {
  const manifests = new BoundedMap<Hash, Uint8Array>(MANIFESTS_CACHED)
  await serveFiles(network, JOIN_SERVICES.program, {
    async manifest(program) {
      const hash = hashOf(program, 'program')
      const cached = manifests.get(hash)
      if (cached !== undefined) return cached
      const manifest = await store.manifest(hash)
      if (manifest === null) throw new NodeError('it does not have this program')
      return manifests.touch(hash, () => encodeManifest(manifest))
    },
    piece: (program, paths, offset) => readPieceBelow(store.rootOf(hashOf(program, 'program')), paths, offset)
  })
}

export interface ProgramFetcherOptions extends Pick<FileFetchOptions, 'network' | 'sources' | 'log'> {
  store: ProgramStore
}

/** Fetches a program from the peers that have it. Only its hash is trusted. Both methods throw NodeError. */
export class ProgramFetcher {
  readonly #options: ProgramFetcherOptions

  constructor(options: ProgramFetcherOptions) {
    this.#options = options
  }

  async manifest(hash: Hash, signal: AbortSignal): Promise<ContractManifest> {
    return (await this.#options.store.manifest(hash)) ?? (await this.#fetch(hash, signal, async () => {}))
  }

  /** Resolves once the store has the whole program. */
  async program(hash: Hash, signal: AbortSignal): Promise<ContractManifest> {
    const { store } = this.#options
    const save = (fetch: FileFetch, manifest: ContractManifest) =>
      store.add(manifest, (dir) => fetch.files(manifest.files, dir))
    return (await store.verified(hash)) ?? (await this.#fetch(hash, signal, save))
  }

  async #fetch(
    hash: Hash,
    signal: AbortSignal,
    use: (fetch: FileFetch, manifest: ContractManifest) => Promise<void>
  ): Promise<ContractManifest> {
    const fetch = new FileFetch({ ...this.#options, program: hash, signal })
    try {
      const manifest = await fetch.manifest()
      await use(fetch, manifest)
      return manifest
    } catch (error) {
      if (error instanceof NodeError) throw new NodeError(`no peer hands over program ${hash} (${error.message})`)
      throw error
    }
  }
}
