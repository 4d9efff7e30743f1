/** What must hold before a node can run under the unit. These checks come before the first change of the machine. */

import { lstat, readFile, realpath } from 'node:fs/promises'
import { dirname, isAbsolute, join } from 'node:path'
import { requireSpare } from '../../base/system/disk-reserve.ts'
import { findInPath } from '../../base/util/executable.ts'
import { ifThere } from '../../base/util/files.ts'
import { isWithin } from '../../base/util/is-within.ts'
import { shellWord } from '../../base/util/shell-word.ts'
import { contractPaths, listPorts, type NodeConfig, readNotedVariables } from '../../config/index.ts'
import { CliError } from '../errors.ts'
import { isHidden, NODES, type Service } from './places.ts'
import { runTool } from './tools.ts'

const INSTALLERS = ['apt-get install', 'dnf install', 'zypper install', 'pacman -S']

/** @param packages the name of each package, by the program that it brings */
export async function requirePackages(packages: Record<string, string>): Promise<void> {
  const missing: string[] = []
  for (const [program, name] of Object.entries(packages)) if (findInPath(program) === null) missing.push(name)
  if (missing.length === 0) return
  const lack = `this machine lacks ${missing.join(' and ')}`
  for (const installer of INSTALLERS) {
    if (findInPath(installer.replace(/ .*/, '')) !== null)
      throw new CliError(`${lack}: run \`sudo ${installer} ${missing.join(' ')}\`, and repeat this command`)
  }
  throw new CliError(`${lack}: install that from your system's packages, and repeat this command`)
}

/** Without its variables, a node could open a closed network, or delete the history that it was meant to keep. */
export async function requireSettingsInFile(dir: string, settings: Record<string, unknown>): Promise<void> {
  const names = Object.keys(await readNotedVariables(dir))
  if (names.length > 0)
    throw new CliError(
      `a service would lack ${names.join(', ')}: put these settings into hp.cfg, delete ${contractPaths(dir).environment}, which lists them, and repeat this command`
    )
  // Nodes are told apart by this key alone, both in a move and so that no key runs twice.
  if (typeof settings.seckeyfile === 'string' && settings.pubkey === undefined)
    throw new CliError('hp.cfg: a service needs pubkey beside seckeyfile: `hp-p2p id` shows it')
}

/** Refuses paths in hp.cfg that the unit hides, or that the move would break. */
export async function requireVisiblePaths(dir: string, settings: Record<string, unknown>): Promise<void> {
  for (const key of ['binary', 'pubcert', 'pubkeyfile', 'seckeyfile', 'sandboxpaths']) {
    for (const path of [settings[key]].flat()) {
      if (typeof path !== 'string') continue
      const whole = isAbsolute(path) ? path : join(dir, path)
      const real = (await ifThere(realpath(whole))) ?? whole
      const isLost = isAbsolute(path)
        ? [path, real].some((each) => isHidden(each) || isWithin(each, dir))
        : !isWithin(whole, dir) || (!isWithin(real, dir) && isHidden(real))
      if (isLost)
        throw new CliError(
          `hp.cfg: ${key}: the service would not find ${path}: name a place outside all homes, temporary folders and ${dir}, or a relative path within that directory`
        )
    }
  }
}

export async function requireUnprivilegedPorts(config: NodeConfig): Promise<void> {
  const first = Number((await ifThere(readFile('/proc/sys/net/ipv4/ip_unprivileged_port_start', 'utf8'))) ?? 1024)
  const low = listPorts(config).find(({ port }) => port < first)?.port
  if (low)
    throw new CliError(`a service may not open port ${low}: choose one from ${first} on in hp.cfg; --domain serves 443`)
}

/** A copy would leave linked parts behind, and would empty the disk of a mounted part. */
export async function requireMovable(dir: string, service: Service): Promise<void> {
  const byHand = `move ${shellWord(dir)} to ${service.dir} yourself, and install that ("A large node" in docs/deployment.md)`
  const { bin, cfg, config, hist, ledgers, log, state } = contractPaths(dir)
  for (const part of [bin, cfg, config, hist, ledgers, log, state])
    if ((await ifThere(lstat(part)))?.isSymbolicLink()) throw new CliError(`${part} is a link: ${byHand}`)
  if ((await lstat(config)).nlink > 1)
    throw new CliError(`${config} has a hard link, which would be a second copy of the node's key: delete that link`)
  for (const line of (await readFile('/proc/self/mounts', 'utf8')).split('\n')) {
    const point = (line.split(' ')[1] ?? '').replace(/\\(\d{3})/g, (_, code) =>
      String.fromCharCode(Number.parseInt(code, 8))
    )
    if (isWithin(point, dir)) throw new CliError(`${point} is a mount point: ${byHand}`)
  }
  const bytes = Number.parseInt(await runTool('du', '--summarize', '--block-size=1', dir), 10)
  requireSpare((await ifThere(realpath(NODES))) ?? dirname(NODES), bytes, {
    what: 'a copy of the node',
    otherwise: byHand
  })
}
