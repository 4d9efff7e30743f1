/** Both sides of the protocol `program`, which protocols/deploy.md specifies. */
import { CodecError, hashOf } from '../../codec/index.js'
import { BoundedMap } from '../../collections/index.js'
import type { Hash, PublicKey } from '../../consensus/types.js'
import { abbreviate } from '../../format.js'
import type { Network } from '../../network/index.js'
import { NodeError } from '../errors.js'
import { type ContractManifest, encodeManifest, manifestHash, readPieceBelow } from '../join/contract-files.js'
import { type FileSource, fetchFiles, fetchManifest } from '../join/fetch-files.js'
import { JOIN_SERVICES, serveFiles } from '../join/join-services.js'
import type { ProgramStore } from './store.js'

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
    piece: (program, path, offset) => readPieceBelow(store.rootOf(hashOf(program, 'program')), path, offset)
  })
}

export interface ProgramFetcherOptions {
  network: Pick<Network, 'request'>
  /** The peers to ask, the most trusted first. */
  sources: () => PublicKey[]
  store: ProgramStore
}

/** Fetches a program from the first peer that has it. Only its hash is trusted. Both methods throw NodeError. */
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
    const save = (source: FileSource, manifest: ContractManifest) =>
      store.add(manifest, (dir) => fetchFiles({ ...source, dir }, manifest.files, signal))
    return (await store.verified(hash)) ?? (await this.#fetch(hash, signal, save))
  }

  async #fetch(
    hash: Hash,
    signal: AbortSignal,
    use: (source: FileSource, manifest: ContractManifest) => Promise<void>
  ): Promise<ContractManifest> {
    const { network, sources } = this.#options
    let reason: string | null = null
    for (const peer of sources()) {
      signal.throwIfAborted()
      const source = { network, peer, program: hash }
      try {
        const manifest = await fetchManifest(source, signal)
        if (manifestHash(manifest) !== hash) throw new NodeError('it sent another program')
        await use(source, manifest)
        return manifest
      } catch (error) {
        if (!(error instanceof NodeError || error instanceof CodecError)) throw error
        reason ??= `${abbreviate(peer)}: ${error.message}`
      }
    }
    throw new NodeError(`no peer hands over program ${hash} (${reason ?? 'none is connected'})`)
  }
}
