/**
 * Opens the LevelDB that holds the known addresses and the bans. Its contents are expendable, so damage must never keep
 * the node from starting. Some damage crashes the process inside LevelDB, so the attempts to open it are counted in a
 * file, and two crashes in a row count as damage too.
 */

import { appendFile, rm, stat } from 'node:fs/promises'
import { join } from 'node:path'
import { ClassicLevel } from 'classic-level'
import type { LevelDatastore } from 'datastore-level'
import type { Logger } from 'pino'
import { undoCleanup } from '../../base/leveldb/before-open.ts'
import { LevelFileGuard } from '../../base/leveldb/file-guard.ts'
import { makeDirs } from '../../base/util/files.ts'
import { SetAside } from '../../base/util/set-aside.ts'

type Level = ClassicLevel<string, Uint8Array>

/** This file has one byte for each process in a row that died while opening the store. LevelDB ignores the file. */
const OPENING = 'opening'
const CRASHES_MAX = 2

/** The node can do without the store's contents, so a damaged store is set aside, and an empty one begun. */
export async function openPeerStore(store: LevelDatastore, log: Logger): Promise<LevelFileGuard> {
  const level = store.db as unknown as Level
  const path = level.location
  const mark = join(path, OPENING)
  await makeDirs(path)
  try {
    const crashes = await stat(mark).then(
      ({ size }) => size,
      () => 0
    )
    // On a full disk this attempt goes uncounted.
    await appendFile(mark, '.').catch(() => {})
    await undoCleanup(path, log)
    const damage =
      crashes < CRASHES_MAX ? await openWhole(level) : `${crashes} processes in a row ended while they opened it`
    if (damage === null) return await LevelFileGuard.open(level)
    await level.close()
    await requireUnused(path)
    const why = `the peer store was damaged and has been reset: known addresses and bans are lost (${damage})`
    await new SetAside(path, log).move('peers', path, why)
    await level.open()
    return await LevelFileGuard.open(level)
  } catch (error) {
    throw causeOf(error)
  } finally {
    await rm(mark, { force: true }).catch(() => {})
  }
}

/** Throws while another process has the store open. With these options, LevelDB takes the lock and reads nothing. */
async function requireUnused(path: string): Promise<void> {
  const probe = new ClassicLevel(path, { createIfMissing: false, errorIfExists: true })
  await probe.open().catch((error: unknown) => {
    if (causeOf(error).code === 'LEVEL_LOCKED') throw error
  })
  await probe.close()
}

/**
 * Reads and compacts the whole store, and returns the damage found. LevelDB notices some damage only during compaction.
 * It then refuses writes, or kills the process with SIGBUS if the disk cannot read a table.
 */
async function openWhole(level: Level): Promise<string | null> {
  try {
    await level.open()
    // Earlier versions let libp2p store every peer that ever connected.
    for await (const key of level.keys()) if (key.startsWith('/peers/')) await level.del(key)
    await level.compactRange('\0', '\u{10ffff}')
    // This write fails if the compaction has failed.
    await level.del('/')
    return null
  } catch (error) {
    const { code, message } = causeOf(error)
    // Damaged bytes that name a missing file or a bad offset surface as system errors.
    if (code === 'LEVEL_CORRUPTION' || /Input\/output|No such file|Invalid argument/.test(message)) return message
    throw error
  }
}

/** Level says "Database failed to open", and why in the cause. */
function causeOf(error: unknown): Error & { code?: string } {
  const { cause } = error as Error
  return cause instanceof Error ? cause : (error as Error)
}
