/**
 * A storage migration that runs at startup. Storage format 1 kept the last execution's result and outputs in the file
 * `hist/last-run`. Later formats keep them in the ledger store, as that ledger's execution record.
 */

import { readFile, rm } from 'node:fs/promises'
import { decodeOutputList, outputsRootOf } from '../../base/codec/index.ts'
import { blake3Hex } from '../../base/crypto/index.ts'
import type { SetAside } from '../../base/util/set-aside.ts'
import { errorCodeOf } from '../../base/util/thrown.ts'
import { type LedgerStore, orNull } from '../../storage/ledger/index.ts'

/** Ledger hash, state root, checksum of both and the outputs, and the length of the outputs that follow. */
const HEAD = /^([0-9a-f]{64}) ([0-9a-f]{64}) ([0-9a-f]{64}) (\d{10})\n$/
const HEAD_BYTES = 3 * 65 + 11

/** Moves the file's content into the ledger store and deletes the file. Does nothing if there is no such file. */
export async function migrateLastRun(path: string, ledgers: LedgerStore, aside: SetAside): Promise<void> {
  let bytes = Buffer.alloc(0)
  try {
    bytes = await readFile(path)
  } catch (error) {
    const code = errorCodeOf(error)
    if (code === 'ENOENT') return
    // An unreadable or torn file costs one repeated execution, and must not prevent the start.
    if (code !== 'EIO') throw error
  }
  const [, ledgerHash = '', stateRoot = '', checksum, size] = HEAD.exec(bytes.toString('latin1', 0, HEAD_BYTES)) ?? []
  const list = bytes.subarray(HEAD_BYTES, HEAD_BYTES + Number(size))
  const isWhole = blake3Hex(Buffer.concat([Buffer.from(`${ledgerHash} ${stateRoot} `), list])) === checksum
  if (!isWhole) return await aside.move('last-run', path, 'hist/last-run cannot be read: its execution is repeated')
  const seq = await orNull(ledgers.seqOf(ledgerHash))
  const link = seq === null ? null : await orNull(ledgers.link(seq))
  // A power cut can bring the removed file back. A record that exists by then is newer.
  if (link !== null && (await ledgers.executions.get(link.header.seq, ledgerHash)).result === null) {
    const outputs = decodeOutputList(list)
    await ledgers.executions.finishSynced(
      link,
      { status: 'ok', stateRoot, outputsRoot: outputsRootOf(outputs) },
      outputs
    )
  }
  await rm(path)
}
