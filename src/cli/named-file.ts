/** The files that a user names on the command line. The name `-` means standard input or standard output. */
import { constants, fstatSync } from 'node:fs'
import { dirname, resolve } from 'node:path'
import { hasLeftRoot } from '../base/system/credentials.ts'
import { withOpen } from '../base/util/files.ts'
import { formatBytes } from '../base/util/format.ts'
import { decodeSavedText, NOT_UTF8 } from '../base/util/saved-text.ts'
import { sendTo } from '../base/util/send.ts'
import { errorCodeOf, messageOf } from '../base/util/thrown.ts'
import type { ArchiveSource } from '../operator/backup/archive.ts'
import { CliError, EXIT, lostOutput, usageError } from './errors.ts'
import type { WriteArchive } from './operator/order-archive.ts'
import { mayAccess } from './sudo/become.ts'
import { isBeyondNode, openOperatorFile, requireNewFile, saveOperatorFile } from './sudo/operator-files.ts'

export const STDIO = '-'
const TEXT_BYTES_MAX = 256 * 1024 * 1024
const REASONS: Record<string, string> = { ENOENT: 'there is no such file', EISDIR: 'it is a folder' }

/** It loads machine code, which most commands do not need. */
const loadReserve = () => import('../base/system/disk-reserve.ts')

export const describeFile = (path: string): string => (path === STDIO ? 'the standard input' : path)

/** A second reader would find standard input empty. `uses` says for each of its possible readers whether it reads. */
export function refuseSharedStdin(uses: Record<string, boolean>): void {
  const [one, other] = Object.keys(uses).filter((name) => uses[name])
  if (other !== undefined) throw usageError(`${one} and ${other} cannot both come from the standard input`)
}

const refuseUnreadable =
  (path: string) =>
  (error: unknown): never => {
    throw new CliError(`${describeFile(path)} cannot be read: ${REASONS[errorCodeOf(error) ?? ''] ?? messageOf(error)}`)
  }

/** @throws CliError */
export async function readNamedFile(path: string, bytesMax = Number.POSITIVE_INFINITY): Promise<Buffer> {
  const chunks: Buffer[] = []
  let size = 0
  try {
    for await (const chunk of path === STDIO ? process.stdin : (await openOperatorFile(path)).createReadStream()) {
      size += (chunk as Buffer).length
      if (size > bytesMax) throw new Error(`it is larger than ${formatBytes(bytesMax)}`)
      chunks.push(chunk as Buffer)
    }
    return Buffer.concat(chunks)
  } catch (error) {
    return refuseUnreadable(path)(error)
  }
}

/** Reads UTF-8, without its byte order mark. @throws CliError */
export async function readNamedText(path: string, bytesMax = TEXT_BYTES_MAX): Promise<string> {
  return toText(await readNamedFile(path, bytesMax), describeFile(path))
}

/** @param name the file, for the message @throws CliError */
export function toText(bytes: Uint8Array, name: string): string {
  const text = decodeSavedText(bytes)
  if (text === null) throw new CliError(`${name} ${NOT_UTF8}`)
  return text
}

/** For a backup or an export, which is never copied. Root opens a file that the node's owner cannot read. */
export async function withInputFile<T>(path: string, work: (source: ArchiveSource) => Promise<T>): Promise<T> {
  const name = describeFile(path)
  if (path === STDIO) {
    if (process.stdin.isTTY) throw usageError('"-" means the standard input: pipe the file into this command')
    return await work({ name, content: process.stdin })
  }
  if (!hasLeftRoot() || mayAccess(path, constants.R_OK)) return await work(path)
  return await withOpen(openOperatorFile(path).catch(refuseUnreadable(path)), async (file) =>
    work({ name, content: (await file.stat()).isFile() ? file : file.createReadStream() })
  )
}

/** The shell may have sent the standard output to a file on a node's disk. @throws ReserveError */
export async function requireRoomOnStdout(bytes: number, nodeDir: string | undefined): Promise<void> {
  // Elsewhere, /dev/stdout does not lead to the file's disk.
  if (process.platform !== 'linux' || !fstatSync(1).isFile()) return
  const { requireSpare } = await loadReserve()
  requireSpare('/dev/stdout', bytes, { what: 'the output', otherwise: 'send it to another disk', nodeDir })
}

export function checkBinaryStdout(json: boolean | undefined): void {
  if (json) throw usageError('--json and the file cannot both go to the standard output')
  if (process.stdout.isTTY) throw usageError('"-" means the standard output: pipe it into a command or a file')
}

/** For a backup or an export. It is streamed to the standard output, and to a folder that the node cannot reach. */
export async function withOutputFile<T extends { path: string }>(
  path: string,
  { nodeDir, json }: { nodeDir: string; json?: boolean | undefined },
  write: WriteArchive<T>
): Promise<T> {
  if (path === STDIO) {
    checkBinaryStdout(json)
    // Unlike the first lines of a list, a part of such a file is of no use.
    lostOutput.exitCode = EXIT.failed
    const send = sendTo(process.stdout)
    const result = await write((bytes) => requireRoomOnStdout(bytes.length, nodeDir).then(() => send(bytes)))
    return { ...result, path }
  }
  const target = resolve(path)
  if (!(await isBeyondNode(dirname(target), nodeDir))) return await write(target)
  await requireNewFile(target)
  return await saveOperatorFile(target, nodeDir, write)
}
