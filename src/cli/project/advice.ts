/** Notes on a program that every node would take, and that its author has probably not meant. */
import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { tryParseJson } from '../../base/json.js'
import { isJsonObject } from '../../config/index.js'
import { NO_NETWORK } from '../../contract/sandbox/hidden.js'
import { type ContractFile, hasBelow } from '../../node/program/manifest.js'

/** A program may need a file of such a name, so it is not left out as a hidden one is. */
const LIKE_SECRET =
  /\/([^/]+\.(env|key|p12|pfx)|[^/]*key[^/]*\.pem|id_(rsa|dsa|ecdsa|ed25519)|(secrets?|credentials)\.(json|ya?ml|toml|txt))$/i

/** Published packages are passed over, because their keys are those of their tests. */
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

/** The node explains only an execution that fails. A library catches a handler's error, so the execution succeeds. */
export function adviseOnPrinted(line: string, settings: string[] = []): string | null {
  if (!NO_NETWORK.test(line) || settings.includes('sandboxnetwork=host')) return null
  return 'note: a sandbox has no network; if the contract needs one, add "sandboxnetwork": "host" to contract.json'
}
