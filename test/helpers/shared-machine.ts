/**
 * A machine that root shares with other users, in a temporary folder. Commands run in a mount namespace in which
 * /var/lib, /run and the systemd units are that folder's, so no test can reach a real service.
 */
import { type ChildProcess, execFileSync, spawn, spawnSync } from 'node:child_process'
import * as fs from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { Encrypter, generateIdentity, identityToRecipient } from 'age-encryption'
import { shellWord } from '../../src/base/util/shell-word.ts'
import { type CliResult, finishCli } from '../unit/cli/run-cli.ts'
import { needs } from './needs.ts'
import { findFreePort } from './ports.ts'
import { waitUntil } from './wait.ts'

export const STRANGER = 65_534
export const OPERATOR = 65_533
export const ACCOUNT = 65_532
export const NODES = '/var/lib/hp-p2p'

/** HP_BUILD names another built copy of the project, to see that these tests find its faults. */
export const BUILD = process.env.HP_BUILD ?? fileURLToPath(new URL('../..', import.meta.url))
const BIN = join(BUILD, 'dist/cli/bin.cjs')
const UNITS = '/etc/systemd/system'

export const NEEDS_USERS = needs(
  'root, mount namespaces, and a dist/ that other users may read',
  process.getuid?.() === 0 &&
    spawnSync('unshare', ['--mount', 'setpriv', `--reuid=${STRANGER}`, process.execPath, BIN, '--version']).status === 0
)

export interface How {
  uid?: number
  cwd?: string
  /** The operator has called sudo. */
  isSudo?: boolean
  /** The command gets a network namespace of its own, whose low ports need root. */
  hasOwnNetwork?: boolean
  /** Node.js lies where only root may go, or root may not change its user. */
  limit?: 'closed Node.js' | 'no CAP_SETUID'
}

export const giveTo = (uid: number, path: string): void => void execFileSync('chown', ['-Rh', `${uid}:${uid}`, path])

export class SharedMachine {
  readonly base = fs.realpathSync(fs.mkdtempSync(join(tmpdir(), 'hp-users-')))
  readonly #children = new Set<ChildProcess>()

  constructor() {
    fs.chmodSync(this.base, 0o755)
    for (const name of ['lib', 'bin', 'units/multi-user.target.wants']) this.folder(name, 0, 0o755)
    this.folder('tmp', 0, 0o1777)
    this.folder('vault', 0, 0o700)
    this.folder('stranger', STRANGER, 0o755)
    this.folder('operator', OPERATOR, 0o700)
    this.folder('lib/hp-p2p', ACCOUNT, 0o700)
    fs.writeFileSync(this.at('started'), '')
    fs.chmodSync(this.at('started'), 0o666)
    this.#write('contract.sh', `#!/bin/sh\nid -u >> ${this.at('started')}\n`)
    for (const tool of ['rclone', 'restic'])
      this.#write(`bin/${tool}`, `#!/bin/sh\nid -u >> ${this.at('started')}\nexit 1\n`)
  }

  at(...names: string[]): string {
    return join(this.base, ...names)
  }

  folder(name: string, uid: number, mode: number): string {
    fs.mkdirSync(this.at(name), { recursive: true })
    fs.chmodSync(this.at(name), mode)
    fs.chownSync(this.at(name), uid, uid)
    return this.at(name)
  }

  /** Returns the users as whom a contract or a build has started since the last call. */
  takeStarts(): number[] {
    const lines = fs.readFileSync(this.at('started'), 'utf8').match(/\d+/g) ?? []
    fs.truncateSync(this.at('started'))
    return [...new Set(lines.map(Number))]
  }

  start(args: string[], { uid = 0, cwd = this.base, isSudo = false, hasOwnNetwork, limit }: How = {}): ChildProcess {
    let mounts = `mount --bind "$0/lib" /var/lib; mount -t tmpfs none /run; [ ! -d ${UNITS} ] || mount --bind "$0/units" ${UNITS}`
    const user = uid === 0 ? [] : ['setpriv', `--reuid=${uid}`, `--regid=${uid}`, '--clear-groups']
    if (limit === 'no CAP_SETUID') user.push('setpriv', '--bounding-set=-setuid')
    const node = limit === 'closed Node.js' ? '/run/closed/bin/node' : process.execPath
    if (node !== process.execPath) {
      mounts += `; mkdir -m 700 /run/closed /run/closed/bin; touch ${node}; mount --bind ${shellWord(process.execPath)} ${node}`
      // Some builds of Node.js, such as conda-forge's, load their libraries from beside the program.
      mounts += `; ln -s ${shellWord(join(process.execPath, '../../lib'))} /run/closed/lib`
    }
    const sudo = isSudo && { SUDO_UID: `${OPERATOR}`, SUDO_GID: `${OPERATOR}`, SUDO_COMMAND: 'hp-p2p' }
    const env = {
      PATH: `${this.at('bin')}:${process.env.PATH}`,
      HOME: '/nonexistent/home',
      XDG_CACHE_HOME: '/run/cache',
      RESTIC_REPOSITORY: this.at('repository'),
      RESTIC_PASSWORD: 'unused',
      ...sudo
    }
    const words = ['--mount', 'sh', '-ec', `${mounts}; exec "$@"`, this.base, ...user, node, BIN, ...args]
    const child = spawn('unshare', hasOwnNetwork ? ['--net', ...words] : words, {
      cwd,
      env,
      stdio: ['ignore', 'pipe', 'pipe']
    })
    this.#children.add(child)
    return child.once('close', () => this.#children.delete(child))
  }

  run(args: string[], how?: How): Promise<CliResult> {
    return finishCli(this.start(args, how))
  }

  /** Resolves with a function that stops the node, once the node has executed its contract in several ledgers. */
  async startNode(dir: string, how?: How): Promise<(() => Promise<CliResult>) & { pid?: number }> {
    const count = () => fs.readFileSync(this.at('started'), 'utf8').split('\n').length
    const before = count()
    const child = this.start(['run', dir], how)
    const ended = finishCli(child)
    await waitUntil('the node to run or to fail', () => child.exitCode !== null || count() > before + 3)
    const stop = () => {
      child.kill()
      return ended
    }
    return Object.assign(stop, { pid: child.pid })
  }

  /** Makes a node of root's in the vault, with a few ledgers and a backup. Its contract records its user. */
  async makeOriginal(): Promise<void> {
    const dir = this.at('vault/node')
    await this.#must(['new', dir, '--binary', this.at('contract.sh'), '--pubport', '0', '--open'])
    await this.#configure(dir)
    await (await this.startNode(dir))()
    await this.#must(['backup', dir, this.at('node.hpb')])
    await this.#must(['ledger', 'export', dir, this.at('ledgers.hpl')])
    const identity = await generateIdentity()
    const encrypter = new Encrypter()
    encrypter.addRecipient(await identityToRecipient(identity))
    fs.writeFileSync(this.at('node.hpb.age'), await encrypter.encrypt(fs.readFileSync(this.at('node.hpb'))))
    fs.writeFileSync(this.at('recipients.txt'), await identityToRecipient(identity), { mode: 0o600 })
    fs.writeFileSync(this.at('operator-key.txt'), identity, { mode: 0o600 })
    giveTo(OPERATOR, this.at('operator-key.txt'))
    for (const name of ['node.hpb', 'node.hpb.age', 'ledgers.hpl']) fs.chmodSync(this.at(name), 0o644)
    this.takeStarts()
  }

  /** Replaces `name` with a copy of the original node. */
  async copyNode(name: string, uid: number): Promise<string> {
    fs.rmSync(this.at(name), { recursive: true, force: true })
    execFileSync('cp', ['-a', this.at('vault/node'), this.at(name)])
    await this.#configure(this.at(name))
    giveTo(uid, this.at(name))
    return this.at(name)
  }

  /** Replaces `name` with a project whose build and contract record their user. */
  makeProject(name: string, uid: number): string {
    fs.rmSync(this.at(name), { recursive: true, force: true })
    fs.mkdirSync(this.at(name, 'bin'), { recursive: true })
    this.#write(`${name}/bin/contract.sh`, `${fs.readFileSync(this.at('contract.sh'))}# of ${name}\n`)
    const settings = { name: 'project', binary: 'bin/contract.sh', build: ['sh', 'bin/contract.sh'], sample: ['hello'] }
    this.#write(`${name}/contract.json`, JSON.stringify(settings))
    giveTo(uid, this.at(name))
    return this.at(name)
  }

  enableService(name: string): void {
    fs.writeFileSync(this.at(`units/multi-user.target.wants/hp-p2p@${name}.service`), '')
  }

  async remove(): Promise<void> {
    for (const child of this.#children) child.kill('SIGKILL')
    await waitUntil('the commands to end', () => this.#children.size === 0)
    fs.rmSync(this.base, { recursive: true, force: true, maxRetries: 3 })
  }

  #write(name: string, text: string): void {
    fs.writeFileSync(this.at(name), text, { mode: 0o755 })
  }

  async #must(args: string[]): Promise<void> {
    const { code, err } = await this.run(args)
    if (code !== 0) throw new Error(`${args.join(' ')}: ${err}`)
  }

  async #configure(dir: string): Promise<void> {
    const path = join(dir, 'cfg/hp.cfg')
    const keys = { ip: '127.0.0.1', peerport: await findFreePort(), upnp: 'off', sandbox: 'off', roundtime: 200 }
    fs.writeFileSync(path, JSON.stringify({ ...JSON.parse(fs.readFileSync(path, 'utf8')), ...keys }))
  }
}
