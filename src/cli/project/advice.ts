/**
 * Warnings about a program that is valid but probably not what its author meant: likely secrets among its files,
 * dependencies that nodes would not get, or a library that is too old for its settings.
 */
import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { findTexts } from '../../base/util/file-texts.ts'
import { tryParseJson } from '../../base/util/json.ts'
import { isJsonObject } from '../../config/index.ts'
import { NO_NETWORK } from '../../contract/sandbox/hidden.ts'
import type { Listing } from '../../governance/programs/listing.ts'
import { type ContractFile, hasBelow, type ProgramCommand } from '../../governance/programs/manifest.ts'

/** A program may need a file of such a name, so it is not left out as a hidden one is. */
const LIKE_SECRET =
  /\/([^/]+\.(env|key|p12|pfx)|[^/]*key[^/]*\.pem|id_(rsa|dsa|ecdsa|ed25519)|(secrets?|credentials)\.(json|ya?ml|toml|txt))$/i

/** Skips published packages, because the keys in them belong to their tests. */
export function findLikeSecrets(paths: string[]): string[] {
  return paths.filter((path) => LIKE_SECRET.test(path) && !path.includes('/node_modules/'))
}

/**
 * Lists the dependencies of the project's package.json that the program lacks. Without a sandbox, Node.js finds them under `dev`,
 * whose nodes lie inside the project, and on no other node.
 */
export async function findPackagesBehind(project: string, files: ContractFile[]): Promise<string[]> {
  const paths = files.map(({ path }) => path)
  if (!paths.some((path) => /\.[cm]?[jt]s$/.test(path))) return []
  const json = tryParseJson(await readFile(join(project, 'package.json'), 'utf8').catch(() => ''))
  if (!isJsonObject(json) || !isJsonObject(json.dependencies)) return []
  const isThere = (path: string) => paths.includes(path) || hasBelow(paths, path)
  return Object.keys(json.dependencies).filter((name) => !isThere(`bin/node_modules/${name}`))
}

/** A command does not start in bin/, so it finds no file there by its bare name. One that mentions bin may change to it. */
export function adviseOnBareName({ binary, args }: ProgramCommand, files: ContractFile[]): string[] {
  if ([binary, ...args].some((word) => /(^|[\s='"])(\.\/)?bin\b/.test(word))) return []
  const name = args.find((word) => word.includes('.') && files.some(({ path }) => path === join('bin', word)))
  if (name === undefined) return []
  return [`contract.json names ${name}, but the program does not start in bin/: write ${join('bin', name)}`]
}

/** pip takes names as equal that differ only in case and punctuation. */
const pipNameOf = (name: string): string => name.toLowerCase().replace(/[-_.]+/g, '_')

/**
 * Lists the packages of the project's requirements.txt that the program lacks. Python finds them among this machine's
 * packages, which other nodes may not have. A line with a condition may be meant for another system.
 */
export async function findRequirementsBehind(project: string, files: ContractFile[]): Promise<string[]> {
  if (!files.some(({ path }) => path.endsWith('.py'))) return []
  const text = await readFile(join(project, 'requirements.txt'), 'utf8').catch(() => '')
  const installed = new Set(files.map(({ path }) => pipNameOf(/([^/-]+)-[^/]+\.dist-info\//.exec(path)?.[1] ?? '')))
  const names = text.match(/^[a-z0-9][\w.-]*(?=$|[\s[=<>~!@])(?![^#\n]*;)/gim) ?? []
  return names.filter((name) => !installed.has(pipNameOf(name)))
}

/**
 * Error messages by which a contract library is recognised, even in a bundle or a binary. Every library has this one.
 */
const OF_ANY_LIBRARY = 'must start this contract: try'
/** Only libraries that can be resident have this one. */
const OF_RESIDENT_LIBRARY = 'the state is not migrated yet'
const LIBRARY_FILE = /\/(hp-contract\.mjs|hp_contract\.py|hp-p2p\/dist\/sdk\/contract\.js)$/

/** A resident program whose library cannot be resident fails every ledger, and a deploy should not be what shows it. */
export async function adviseOnLibrary(command: ProgramCommand, { files, sources }: Listing): Promise<string | null> {
  if (!command.settings?.includes('resident=true')) return null
  let note: string | null = null
  for (const { path, link } of files) {
    const isNamed = [command.binary, ...command.args].includes(path) || LIBRARY_FILE.test(path)
    if (!isNamed || link !== undefined) continue
    const texts = await findTexts(sources.get(path) as string, [OF_ANY_LIBRARY, OF_RESIDENT_LIBRARY])
    if (texts.has(OF_RESIDENT_LIBRARY)) return null
    if (!texts.has(OF_ANY_LIBRARY)) continue
    note = `${path} comes from a template that cannot be resident: remove "resident" from contract.json`
  }
  return note
}

/** The node explains only an execution that fails. A library catches a handler's error, so the execution succeeds. */
export function adviseOnPrinted(line: string, settings: string[] = []): string | null {
  if (!NO_NETWORK.test(line) || settings.includes('sandboxnetwork=host')) return null
  return 'note: a sandbox has no network; if the contract needs one, add "sandboxnetwork": "host" to contract.json'
}
