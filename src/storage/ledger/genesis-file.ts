import { open, readFile } from 'node:fs/promises'
import { CodecError, decodeGenesis, encodeGenesis, LIMITS } from '../../base/codec/index.ts'
import type { Genesis } from '../../base/model/index.ts'
import { replaceFile } from '../../base/util/durable-file.ts'
import { exists, readRange, withOpen } from '../../base/util/files.ts'
import type { SetAside } from '../../base/util/set-aside.ts'
import { errorCodeOf, messageOf } from '../../base/util/thrown.ts'
import { LedgerStoreError } from './errors.ts'

/**
 * The path of a copy of the genesis, beside the database. With this copy, a node that has lost its database can fetch
 * everything else from peers.
 */
export const genesisFileOf = (storePath: string): string => `${storePath}.genesis`

/** Returns null if the file is missing. @throws LedgerStoreError 'damaged' or 'io' */
export async function readGenesisFile(storePath: string): Promise<Genesis | null> {
  const path = genesisFileOf(storePath)
  let bytes: Uint8Array
  try {
    bytes = await withOpen(open(path, 'r'), (file) => readRange(file, 0, LIMITS.genesisBytes + 1))
  } catch (error) {
    if (errorCodeOf(error) === 'ENOENT') return null
    throw ioError(path, error)
  }
  try {
    return decodeGenesis(bytes)
  } catch (error) {
    if (!(error instanceof CodecError)) throw error
    const message = `The genesis in ${path} is damaged (${error.message}). Take a copy from another node of the network (hist/ledgers.genesis).`
    throw new LedgerStoreError('damaged', message, { cause: error })
  }
}

/** Writes the file atomically and durably. @throws LedgerStoreError 'io' */
export async function writeGenesisFile(storePath: string, genesis: Genesis, aside: SetAside): Promise<void> {
  const path = genesisFileOf(storePath)
  const bytes = encodeGenesis(genesis)
  const known = await readFile(path).catch(() => null)
  if (known?.equals(bytes)) return
  try {
    if (await exists(path)) await aside.move('genesis', path, `${path} is not this network's genesis, and is replaced`)
    await replaceFile(path, bytes)
  } catch (error) {
    throw ioError(path, error)
  }
}

function ioError(path: string, error: unknown): LedgerStoreError {
  const reason = messageOf(error)
  return new LedgerStoreError('io', `The genesis in ${path} cannot be read or written: ${reason}`, { cause: error })
}
