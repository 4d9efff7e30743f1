/** The bank on CometBFT. Its application is the Go program in abci/. */
import { spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { Books, type Teller } from '../../../test/helpers/bank.js'
import { refuse } from '../../options.js'
import { type Cluster, type Site, type User, userOf } from '../rival/cluster.js'
import { createCometNetwork } from '../rival/comet.js'
import { type Caller, connectCaller, connectCrowd } from '../rival/comet-rpc.js'
import { PAGES_AT_ONCE } from './systems.js'

/** Vets and builds the application. The project's lint leaves that to this place, because it needs CometBFT's modules. */
export function buildApplication(): string {
  const dir = mkdtempSync(join(tmpdir(), 'hp-p2p-abci-'))
  process.on('exit', () => rmSync(dir, { recursive: true, force: true }))
  const program = join(dir, 'bank')
  for (const args of [['vet'], ['build', '-o', program]]) {
    const { status } = spawnSync('go', [...args, '.'], { cwd: new URL('abci', import.meta.url), stdio: 'inherit' })
    if (status !== 0)
      refuse(`go ${args[0]} fails in scripts/bench/bank/abci. Install Go, or leave comet-bank out of --systems`)
  }
  return program
}

/** Starts a node's application, which ends with the site. @returns its address */
async function startApplication(program: string, home: string, { fail, ended }: Site): Promise<string> {
  const socket = join(home, 'bank.sock')
  const child = spawn(program, [home, socket], { stdio: ['pipe', 'pipe', 'inherit'], signal: ended })
  child.on('error', fail).on('exit', () => fail(new Error(`the application in ${home} has ended`)))
  await once(child.stdout, 'data', { signal: ended })
  return `unix://${socket}`
}

let transactionsMade = 0

/** CometBFT drops a transaction that it has seen before. */
const numbered = (command: string): string => `${command} #${transactionsMade++}`

const tellerOf = (caller: Caller): Teller => ({
  request: async (command) => JSON.parse(await caller.commit(numbered(command))),
  read: async (command) => JSON.parse(await caller.ask(command))
})

export async function createCometBank(site: Site, binary: string, program: string, accounts: number): Promise<Cluster> {
  const { addressOf, ...network } = await createCometNetwork(site, binary, (home) =>
    startApplication(program, home, site)
  )
  const books = new Books(accounts)
  let opened: Promise<void> | undefined

  /** CometBFT takes the calls of one connection one after another, so each of these gets its own. */
  const clerk: Teller['request'] = async (command) => {
    const caller = await connectCaller(addressOf(0), site)
    return tellerOf(caller).request(command).finally(caller.close)
  }
  const connect = async (node: number, action: 'pay' | 'read' = 'pay'): Promise<User> => {
    const caller = await connectCaller(addressOf(node), site)
    // The accounts are opened at the first node, which another node's user cannot know to be ready.
    if (node !== 0) (await connectCaller(addressOf(0), site)).close()
    opened ??= books.open({ request: clerk }, PAGES_AT_ONCE).catch(site.fail)
    await opened
    const teller = tellerOf(caller)
    return userOf(() => books[action](teller), caller.close, site)
  }
  const nextTransfer = () => {
    const { command, book } = books.drawTransfer()
    return { text: numbered(command), onExecuted: book }
  }
  return {
    ...network,
    connect,
    connectCrowd: (count) => connectCrowd(addressOf(0), site, count, nextTransfer),
    connectReader: () => connect(0, 'read'),
    audit: () => books.audit({ request: clerk }, PAGES_AT_ONCE)
  }
}
