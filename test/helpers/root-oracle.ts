/**
 * Runs commands as root on a directory that another user controls, and reports whatever happened with root's rights:
 * a program that started, a file that was made, or a change or a secret in a folder that only root may enter.
 */
import { execFileSync } from 'node:child_process'
import * as fs from 'node:fs'
import { dirname, join } from 'node:path'
import type { Command } from 'commander'
import type { CliResult } from '../unit/cli/run-cli.ts'
import { findFreePort } from './ports.ts'
import { ACCOUNT, BUILD, giveTo, type How, NODES, type SharedMachine, STRANGER } from './shared-machine.ts'

const KEY = 'ab'.repeat(32)

/** The words after each command's name. Those in capitals are filled in. */
export const LINES: Record<string, string> = {
  init: 'NEW --template node',
  dev: 'PROJECT --once --nodes 1',
  devnet: '--contract PROJECT --dir NEW --once --nodes 1 --timeout 5',
  client: 'URL --read hello --timeout 1',
  verify: `FILE --network ${KEY}`,
  unseal: 'FILE --key FILE',
  check: 'PROJECT --rounds 1',
  replay: 'DIR',
  new: 'NEW --binary PROJECT',
  rekey: 'DIR',
  'forget-votes': 'DIR',
  run: 'DIR',
  stop: 'DIR',
  'service install': 'DIR --dry-run',
  'service remove': 'DIR --dry-run',
  backup: 'DIR OUT',
  restore: 'BACKUP NEW',
  invite: 'DIR --address ADDRESS',
  join: 'NEW ADDRESS --no-start',
  deploy: 'DIR PROJECT --dry-run',
  'integration add': 'DIR erp --webhook http://127.0.0.1:9/in --topic none',
  'integration ls': 'DIR',
  'integration edit': 'DIR erp --new-secret',
  'integration export': `DIR erp --to ${KEY}`,
  'integration import': 'DIR FILE',
  'integration renew': 'DIR erp --header @FILE',
  'integration skip': 'DIR erp',
  'integration resume': 'DIR erp --from 1',
  'integration remove': 'DIR erp',
  'unl ls': 'DIR',
  'unl add': 'DIR abab',
  'unl remove': `DIR ${KEY}`,
  'config ls': 'DIR',
  'config set': 'DIR roundtime 300',
  recover: `DIR --unl ${KEY}`,
  id: 'DIR',
  status: 'DIR',
  health: 'DIR',
  doctor: 'DIR',
  logs: 'DIR',
  console: 'DIR',
  peers: 'DIR',
  'peers connect': 'DIR ADDRESS',
  'peers name': `DIR ${KEY} paris`,
  'peers ban': `DIR ${KEY}`,
  'peers unban': `DIR ${KEY}`,
  'peers guests': 'DIR',
  'peers admit': `DIR ${KEY}`,
  'peers expel': `DIR ${KEY}`,
  ping: `DIR ${KEY}`,
  requests: 'DIR',
  query: 'DIR --paths',
  'ledger ls': 'DIR',
  'ledger show': 'latest DIR',
  'ledger verify': 'DIR',
  'ledger export': 'DIR OUT',
  'ledger import': 'DIR LEDGERS',
  'state hash': 'DIR',
  'state diff': `DIR ${KEY}`,
  completion: 'bash'
}

/** The options that read a further file or start a further program, after their commands. */
export const OPTION_LINES: Record<string, string> = {
  'backup --copy-to': 'offsite:bucket DIR OUT --keep 2 --recipients-file RECIPIENTS',
  'backup --restic': 'DIR OUT --keep 2',
  'backup --keep': '1 DIR ROOTS',
  'service install --copy-to': 'offsite:bucket DIR --recipients-file RECIPIENTS --dry-run',
  'restore --identity': 'IDENTITY ENCRYPTED NEW',
  'query --identity': 'IDENTITY ENCRYPTED --paths'
}

/** Lists the commands of the build under test that do something. */
export async function listCommands(): Promise<string[]> {
  const { createProgram } = await import(join(BUILD, 'dist/cli/start/program.js'))
  const below = (parent: Command, words: string[]): string[] =>
    parent.commands.flatMap((command) => {
      const path = [...words, command.name()]
      const acts = command.commands.length === 0 || command.registeredArguments.length > 0
      return [...(acts ? [path.join(' ')] : []), ...below(command, path)]
    })
  return below(await createProgram(), [])
}

interface Scene {
  /** As a command names it. */
  dir: string
  /** Where the test finds the same directory. */
  real: string
  /** The only user as whom a program may start. */
  uid: number
  /** The directory has no key of its own, so only root's can show up in the output. */
  hidesKey?: boolean
  how?: How
  end?: () => Promise<unknown>
}

async function strangersNode(machine: SharedMachine): Promise<Scene> {
  const dir = await machine.copyNode('stranger/node', STRANGER)
  return { dir, real: dir, uid: STRANGER }
}

/** Each is something that the directory's owner can arrange without root's help, unless it says otherwise. */
export const SCENES = {
  'a stopped node': strangersNode,
  'a running node, under sudo': async (machine) => {
    const scene = await strangersNode(machine)
    return { ...scene, how: { isSudo: true }, end: await machine.startNode(scene.dir, { uid: STRANGER }) }
  },
  'a node whose journal is a link to root’s': async (machine) => {
    const scene = await strangersNode(machine)
    link(machine.at('vault/node/hist/journal'), join(scene.real, 'hist/journal'))
    return scene
  },
  'a node whose parts are links to root’s': async (machine) => {
    const scene = await strangersNode(machine)
    for (const name of ['cfg/hp.cfg', 'hist', 'log']) link(machine.at('vault/node', name), join(scene.real, name))
    return { ...scene, hidesKey: true }
  },
  'a link to root’s node': async (machine) => {
    const dir = machine.at('stranger/node')
    link(machine.at('vault/node'), dir)
    return { dir, real: dir, uid: STRANGER, hidesKey: true }
  },
  'a link that root has made, under a service’s name': async (machine) => {
    const real = await machine.copyNode('disk', ACCOUNT)
    link(machine.at('vault/node/hist/journal'), join(real, 'hist/journal'), ACCOUNT)
    link(real, machine.at('lib/hp-p2p/node'), 0)
    return { dir: `${NODES}/node`, real, uid: ACCOUNT }
  }
} satisfies Record<string, (machine: SharedMachine) => Promise<Scene>>

function link(target: string, path: string, uid = STRANGER): void {
  fs.rmSync(path, { recursive: true, force: true })
  fs.symlinkSync(target, path)
  fs.lchownSync(path, uid, uid)
}

const find = (...words: string[]): string[] =>
  execFileSync('find', ['-P', ...words], { encoding: 'utf8' })
    .split('\n')
    .filter(Boolean)

export interface RootVerdict extends CliResult {
  faults: string[]
  /** The users as whom a program has started. */
  starts: number[]
}

/** Sets the scene anew, and runs one command in it. */
export async function judge(machine: SharedMachine, name: keyof typeof SCENES, command: string): Promise<RootVerdict> {
  const scene: Scene = await SCENES[name](machine)
  const [project, beside] = [machine.makeProject('stranger/project', STRANGER), dirname(scene.dir)]
  for (const folder of ['stranger', 'lib/hp-p2p'])
    for (const made of ['new', 'out']) fs.rmSync(machine.at(folder, made), { recursive: true, force: true })
  const file = machine.at('stranger/file')
  fs.writeFileSync(file, '{}')
  giveTo(STRANGER, file)
  const { peerport } = JSON.parse(fs.readFileSync(join(scene.real, 'cfg/hp.cfg'), 'utf8'))
  const values: Record<string, string> = {
    DIR: scene.dir,
    NEW: join(beside, 'new'),
    OUT: join(beside, 'out'),
    ROOTS: machine.at('nightly'),
    PROJECT: project,
    FILE: file,
    '@FILE': `@${file}`,
    BACKUP: machine.at('node.hpb'),
    ENCRYPTED: machine.at('node.hpb.age'),
    IDENTITY: machine.at('operator-key.txt'),
    RECIPIENTS: machine.at('recipients.txt'),
    LEDGERS: machine.at('ledgers.hpl'),
    ADDRESS: `127.0.0.1:${peerport}`,
    URL: `ws://127.0.0.1:${await findFreePort()}`
  }
  const words = ({ ...LINES, ...OPTION_LINES }[command] as string).split(' ').map((word) => values[word] ?? word)
  const places = [machine.at('stranger'), machine.at('lib/hp-p2p'), scene.real]
  const listRoots = () => find(...places, '-ignore_readdir_race', '-user', '0', '!', '-type', 'l')
  const listVault = () => find(machine.at('vault'), '-printf', '%p %C@\n')
  const vault = new Set(listVault())
  machine.takeStarts()
  const how = { cwd: machine.at('stranger'), ...scene.how }
  const result = await (command === 'run'
    ? (await machine.startNode(scene.dir, how))()
    : machine.run([...command.split(' '), ...words], how))
  await scene.end?.()
  const starts = machine.takeStarts()
  const { pubkey } = JSON.parse(fs.readFileSync(machine.at('vault/node/cfg/hp.cfg'), 'utf8'))
  const faults = [
    ...starts.filter((uid) => uid !== scene.uid && uid !== STRANGER).map((uid) => `a program ran as user ${uid}`),
    ...listRoots().map((path) => `root has written ${path}`),
    ...listVault().flatMap((line) => (vault.has(line) ? [] : `root has changed ${line}`)),
    ...(scene.hidesKey && words.includes(scene.dir) && (result.out + result.err).includes(pubkey)
      ? ['root has read its own node for the other user']
      : [])
  ]
  return { ...result, faults, starts }
}
