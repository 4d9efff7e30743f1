/**
 * Chooses the PATH of a service's units, and so its Node.js and its hp-p2p.
 *
 * Another Node.js can change a program's results, so a service keeps the one that it has until the operator chooses
 * another. The Node.js that runs this command is no such choice if it is the system's: sudo sets a PATH of its own.
 */

import { realpath, stat } from 'node:fs/promises'
import { basename, dirname, join } from 'node:path'
import { findInPath } from '../../base/util/executable.ts'
import { ifThere } from '../../base/util/files.ts'
import { isWithin } from '../../base/util/is-within.ts'
import { PACKAGE_DIR } from '../../base/util/package.ts'
import { CliError, usageError } from '../errors.ts'
import { printNote } from '../terminal/output.ts'
import { isHidden, type Service } from './places.ts'
import type { Step } from './plan.ts'
import { runTool, SYSTEM_PATH } from './tools.ts'
import { readSearchPath } from './units.ts'

const INSTALL_NODE = 'install Node.js for all users, as under /usr'
const INSTALL_PACKAGE = 'install hp-p2p from its tarball, with `sudo npm install --global`'

const realOf = async (path: string | null): Promise<string | null> => path && (await ifThere(realpath(path)))

/** Returns the Node.js of an earlier installation, unless it is gone or is the system's. */
export async function findOwnNode(service: Service): Promise<string | null> {
  const node = findInPath('node', (await readSearchPath(service)) ?? '')
  return node === findInPath('node', SYSTEM_PATH) ? null : node
}

async function chooseNode(service: Service, named: string | null): Promise<string> {
  if (named !== null) {
    if (findInPath('node', dirname(named)) === named) return named
    throw usageError(`--node takes the path of a program named node, such as /opt/node26/bin/node, and not ${named}`)
  }
  const own = await findOwnNode(service)
  if (own === null || process.execPath !== (await realOf(findInPath('node', SYSTEM_PATH)))) return process.execPath
  printNote(`note: the service keeps its Node.js, ${own}; --node chooses another`)
  return own
}

/** @param mended a folder that a step of the plan opens */
async function requireOpenToAll(path: string, remedy: string, mended: string | null = null): Promise<void> {
  if (isHidden(path))
    throw new CliError(`a service cannot access home or temporary folders, including ${path}: ${remedy}`)
  for (let part = path; part !== '/'; part = dirname(part)) {
    if (((await stat(part)).mode & 0o001) !== 0 || (mended !== null && isWithin(part, mended))) continue
    throw new CliError(
      `${part} is not accessible to the service account, so no service can start or be backed up with ${path}: run \`sudo chmod o+rX ${part}\`, or after \`umask 022\`, ${remedy}`
    )
  }
}

/** Under `umask 077`, npm installs a package that only root can read. It holds nothing private. */
async function planOpenPackage(): Promise<Step[]> {
  const isInstalled = basename(dirname(PACKAGE_DIR)) === 'node_modules' && (await stat(PACKAGE_DIR)).uid === 0
  if (!isInstalled || (await runTool('find', PACKAGE_DIR, '!', '-perm', '-o=r', '-print', '-quit')) === '') return []
  return [{ says: `let all users read ${PACKAGE_DIR}`, run: () => runTool('chmod', '-R', 'go+rX', PACKAGE_DIR) }]
}

/** Returns a PATH on which each name leads to its file. `folder` is added for a name that does not. */
async function joinSearchPath(
  programs: { name: string; file: string; folder: string; remedy: string }[]
): Promise<string> {
  const added: string[] = []
  const getPath = () => [...added.toReversed(), SYSTEM_PATH].join(':')
  const leadsTo = async (name: string, file: string) => (await realOf(findInPath(name, getPath()))) === file
  for (const { name, file, folder } of programs) {
    // Other characters have a meaning in a unit or in a PATH.
    const isUsable = /^\/[\w/.+@-]*$/.test(folder) && !isHidden(folder)
    if (isUsable && !(await leadsTo(name, file))) added.push(folder)
  }
  for (const { name, file, remedy } of programs) {
    if (await leadsTo(name, file)) continue
    // Both folders then have both programs, and no order of them is right.
    const isRivalled = new Set(added).size === programs.length
    const advice = isRivalled ? `uninstall the other hp-p2p, in ${added[0]}, or install the new one there` : remedy
    throw new CliError(`a service would not find ${file} as \`${name}\`: ${advice}`)
  }
  return getPath()
}

/**
 * Returns a PATH on which the units find their Node.js and this very hp-p2p, and makes it this process's own.
 *
 * @param namedNode the absolute path that `--node` gives
 */
export async function planSearchPath(service: Service, namedNode: string | null): Promise<[string, Step[]]> {
  const node = await chooseNode(service, namedNode)
  const [nodeFile, main] = [await realpath(node), join(PACKAGE_DIR, 'dist/cli/bin.cjs')]
  const opening = await planOpenPackage()
  await requireOpenToAll(nodeFile, INSTALL_NODE)
  await requireOpenToAll(main, INSTALL_PACKAGE, opening.length > 0 ? PACKAGE_DIR : null)
  const path = await joinSearchPath([
    { name: 'node', file: nodeFile, folder: dirname(node), remedy: INSTALL_NODE },
    { name: 'hp-p2p', file: main, folder: dirname(process.argv[1] ?? ''), remedy: INSTALL_PACKAGE }
  ])
  const formerPath = await readSearchPath(service)
  const former = formerPath && findInPath('node', formerPath)
  if (formerPath !== null && (await realOf(former)) !== nodeFile)
    printNote(`note: the service changes its Node.js, from ${former ?? 'one that is gone'} to ${node}`)
  process.env.PATH = path
  return [path, opening]
}
