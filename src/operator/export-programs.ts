/**
 * Makes an export enough for an audit. Beside its ledgers it gets the programs that executed them, and the state of
 * the first one if a checkpoint has that. They lie in the file as they do in a backup.
 */
import { dirname, join } from 'node:path'
import type { Genesis, Hash } from '../base/model/index.ts'
import { messageOf } from '../base/util/thrown.ts'
import { loadConfig, type NodeConfig } from '../config/index.ts'
import { ProgramStore } from '../governance/deploy/store.ts'
import { copyFiles } from '../governance/programs/files.ts'
import { type ContractManifest, PIECE_BYTES, targetOf } from '../governance/programs/manifest.ts'
import { readManifest, readPiece } from '../governance/programs/published.ts'
import { decodeLinkRecord, type KeptLedgers, type KeptRange } from '../storage/ledger/index.ts'
import { EMPTY_ROOT, hashState, listCheckpoints } from '../storage/state/index.ts'
import type { ArchiveWriter } from './backup/archive.ts'
import { BACKUP_FRAMES, PROGRAMS, writeEntry, writeFileEntry } from './backup/entries.ts'
import type { Attach } from './backup/ledger-file.ts'
import { writeFolder } from './backup/write-backup.ts'

/** The ledgers that one program has executed. */
export interface ProgramUse extends KeptRange {
  /** Null for the original program. */
  deployed: Hash | null
}

export async function listProgramUses(ledgers: KeptLedgers, { first, last }: KeptRange): Promise<ProgramUse[]> {
  let use: ProgramUse = { deployed: (ledgers.getGenesis() as Genesis).config.program ?? null, first, last }
  const uses = [use]
  for await (const record of ledgers.milestones()) {
    const { header, config } = decodeLinkRecord(record)
    if (header.seq > last) break
    if (config === null || (config.program ?? null) === use.deployed) continue
    use.last = header.seq - 1
    use = { deployed: config.program ?? null, first: Math.max(first, header.seq), last }
    uses.push(use)
  }
  return uses.filter((each) => each.first <= each.last)
}

/** @param running the config of the node, if that runs */
export function attachPrograms(dir: string, running?: NodeConfig): Attach {
  return async (archive, ledgers, range) => {
    const notes: string[] = []
    const root = (await ledgers.header(range.first))?.result.stateRoot ?? EMPTY_ROOT
    const checkpoint = await findCheckpoint(dir, range.first, root)
    if (checkpoint === null && root !== EMPTY_ROOT)
      notes.push(`an audit also needs a backup from ledger ${range.first} or before, for its state`)
    const description = checkpoint === null ? {} : { seq: range.first }
    await archive.write(BACKUP_FRAMES.manifest, Buffer.from(JSON.stringify(description)))
    await writeEntry(archive, { kind: 'dir', path: PROGRAMS })
    const store = new ProgramStore(dir)
    for (const hash of new Set((await listProgramUses(ledgers, range)).map(({ deployed }) => deployed))) {
      if (hash === null) notes.push(...(await writeOriginal(archive, dir, running)))
      else if ((await store.verified(hash)) === null)
        notes.push(`an audit also needs program ${hash}, which is not here`)
      else {
        await writeEntry(archive, { kind: 'dir', path: `${PROGRAMS}/${hash}` })
        await writeFolder(archive, store.rootOf(hash), `${PROGRAMS}/${hash}`, notes)
      }
    }
    if (checkpoint !== null) await writeFolder(archive, checkpoint, 'state', notes)
    return notes
  }
}

async function findCheckpoint(dir: string, seq: number, root: Hash): Promise<string | null> {
  const found = (await listCheckpoints(dir)).find((each) => each.seq === seq)
  if (found === undefined) return null
  // A damaged checkpoint must not prevent the export.
  const hashed = await hashState(found.path).catch(() => null)
  return hashed?.root === root ? found.path : null
}

/** Writes what a peer that joins would get, which leaves out the secrets that bin/ may hold. Returns notes. */
async function writeOriginal(archive: ArchiveWriter, dir: string, running: NodeConfig | undefined): Promise<string[]> {
  let config: NodeConfig
  let manifest: ContractManifest
  try {
    config = running ?? (await loadConfig(dir, { checkFiles: false, needsKey: false }))
    manifest = await readManifest(config)
  } catch (error) {
    // An export may be the rescue of a broken node's ledgers.
    return [`an audit also needs the original program, which cannot be read: ${messageOf(error)}`]
  }
  const command = Buffer.from(
    JSON.stringify({ binary: manifest.binary, binargs: manifest.args, binsettings: manifest.settings })
  )
  await writeFileEntry(archive, { path: 'cfg/hp.cfg', bytes: command.length, executable: false }, [command])
  const folders = new Set(['bin'])
  const writeParents = async (path: string): Promise<void> => {
    const folder = dirname(path)
    if (folders.has(folder)) return
    await writeParents(folder)
    folders.add(folder)
    await writeEntry(archive, { kind: 'dir', path: folder })
  }
  for (const { path, bytes, executable, link } of manifest.files) {
    await writeParents(path)
    if (link === undefined)
      await writeFileEntry(archive, { path, bytes, executable }, readOriginal(config, path, bytes))
    else await writeEntry(archive, { kind: 'link', path, target: targetOf(path, link) })
  }
  return []
}

async function* readOriginal(config: NodeConfig, path: string, bytes: number): AsyncGenerator<Uint8Array> {
  for (let offset = 0; offset < bytes; offset += PIECE_BYTES) yield await readPiece(config, [path], offset)
}

/** Gives a node those deployed programs of an unpacked export that its ledgers name. */
export async function importPrograms(dir: string, unpacked: string, ledgers: KeptLedgers): Promise<void> {
  const source = new ProgramStore(unpacked)
  for (const { deployed } of await listProgramUses(ledgers, { first: ledgers.first(), last: ledgers.tip().seq })) {
    const manifest = deployed === null ? null : await source.verified(deployed)
    if (deployed === null || manifest === null) continue
    const placeOf = (path: string): string => join(source.rootOf(deployed), path)
    await new ProgramStore(dir).add(manifest, (root) => copyFiles(manifest.files, placeOf, root))
  }
}
