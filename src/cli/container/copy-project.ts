/**
 * Copies a project into an image without its secrets, because whoever can pull the image can read it.
 *
 * Files are judged by their content, with the checks of `deploy`, so this needs no ignore file in the project. A secret
 * in the program or its initial state is an error, because leaving it out would silently found another network.
 */
import { cp, lstat, realpath } from 'node:fs/promises'
import { basename, join, relative, resolve } from 'node:path'
import { exists } from '../../base/util/files.ts'
import { isWithin } from '../../base/util/is-within.ts'
import { contractPaths, isContractDir, parseSecretKey } from '../../config/index.ts'
import { WrongValue } from '../../config/specs.ts'
import { readPart } from '../../governance/programs/files.ts'
import { hasSecretName } from '../../governance/programs/left-out.ts'
import { findSecretKey, isNodeKey } from '../../governance/programs/secret-keys.ts'
import { beginsLikeArchive } from '../../operator/backup/archive.ts'
import { hasPackedName } from '../../operator/backup/packed.ts'
import { CliError } from '../errors.ts'
import { CONTRACT_JSON, readContractJson } from '../project/contract-json.ts'
import { isPlainConfig } from '../project/node-keys.ts'
import { PUBLIC } from '../project/public-folder.ts'
import { INVITATION_PREFIX } from '../terminal/pasted.ts'

const HEAD_BYTES = 16 * 1024
const AGE_IDENTITY = /^AGE-SECRET-KEY-[A-Z0-9-]{50,}/m
/** A build may need the other settings in these files, such as the registry's address. */
const PACKAGE_SETTINGS = /^\.(npmrc|yarnrc(\.yml)?)$/
const CREDENTIALS = /auth|password|key\b|:\/\/[^/\s]*@/i
/** A backup that another program has encrypted or packed shows only by its name. */
const BACKUP_NAME = /\.hpb(\.|$)|\.backup\.(xz|zstd?|bz2|lz4|7z|gpg|age)$/

export interface LeftOut {
  path: string
  what: string
}

function isKeyFile(text: string): boolean {
  try {
    parseSecretKey(text)
    return true
  } catch (error) {
    if (error instanceof WrongValue) return false
    throw error
  }
}

/** Says what `deploy` would refuse or warn of in a file, or returns null. */
async function findKeyOrBackup(place: string, head: Buffer): Promise<string | null> {
  if (beginsLikeArchive(head) || hasPackedName(place)) return 'a backup or a ledger export'
  const owner = await findSecretKey(place)
  return owner && (isNodeKey(owner) ? "a node's secret key" : "a user's secret key")
}

/** Recognises the other files that the manual has operators save. */
function findOperatorFile(place: string, text: string): string | null {
  if (BACKUP_NAME.test(basename(place))) return 'a backup'
  if (AGE_IDENTITY.test(text)) return 'an age identity'
  // A mail may have wrapped the line, and a page may only name its prefix.
  if (new RegExp(`${INVITATION_PREFIX}[\\w-]{20}`).test(text)) return 'an invitation'
  return isKeyFile(text) ? 'a secret key' : null
}

/** The ledgers and the state are private even if hp.cfg has been moved away. */
const isNode = async (place: string) => (await isContractDir(place)) || (await exists(contractPaths(place).ledgers))

/** @param keep paths in the project that are copied unchecked */
export async function copyWithoutSecrets(from: string, to: string, keep: string[] = []): Promise<LeftOut[]> {
  const root = await realpath(from)
  if (await isNode(root)) throw new CliError("this folder is a node directory: build the image in the project's folder")
  const json = (await exists(join(root, CONTRACT_JSON))) ? await readContractJson(root) : null
  const published = ['bin', PUBLIC, json?.state ?? 'state'].map((path) => resolve(root, path))
  const kept = keep.map((path) => resolve(root, path))

  const findSecret = async (place: string): Promise<string | null> => {
    const [name, path, entry] = [basename(place), relative(root, place), await lstat(place)]
    const head = entry.isFile() ? await readPart(place, 0, Math.min(entry.size, HEAD_BYTES)) : null
    if (head !== null && entry.size <= HEAD_BYTES && PACKAGE_SETTINGS.test(name))
      return CREDENTIALS.test(asciiIn(head)) ? "a registry's credentials" : null
    if (hasSecretName(name)) return 'it may hold secrets'
    // The keys in published packages belong to their tests.
    const isInPackage = path.split('/').includes('node_modules')
    if (head === null) return entry.isDirectory() && !isInPackage && (await isNode(place)) ? 'a node directory' : null
    const secret = await findKeyOrBackup(place, head)
    if (!published.some((folder) => isWithin(place, folder)))
      return secret ?? (isInPackage ? null : findOperatorFile(place, asciiIn(head)))
    // `deploy` leaves a copy of hp.cfg out of a program too.
    if (secret === null || (await isPlainConfig(place))) return secret
    throw new CliError(
      `${path} holds ${secret}, which anybody who pulls the image could read: move it out of the program and its data, or if they need it, build with --build-arg KEEP=${path}`
    )
  }

  const leftOut: LeftOut[] = []
  const filter = async (place: string): Promise<boolean> => {
    if (place === root || kept.some((each) => isWithin(place, each))) return true
    const what = await findSecret(place)
    if (what !== null) leftOut.push({ path: relative(root, place), what })
    const entry = await lstat(place)
    return what === null && !entry.isSocket() && !entry.isFIFO()
  }
  // Tools such as make go by the times of files.
  await cp(root, to, { recursive: true, verbatimSymlinks: true, preserveTimestamps: true, filter })
  return leftOut
}

/** A secret is one in any encoding. Without its zeros, ASCII in UTF-16 reads as it does in UTF-8. */
const asciiIn = (head: Buffer): string => head.toString('latin1').replace(/^[\x80-\xff]+|\0/g, '')
