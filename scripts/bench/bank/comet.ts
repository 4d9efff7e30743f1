/** The bank on CometBFT. Its application is the Go program in abci/, and its users sign every transaction. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { join } from 'node:path'
import { createKeyPair, Signer } from '../../../dist/base/crypto/index.js'
import { Books, type Teller } from '../../../test/helpers/bank.ts'
import { type Cluster, type Site, type User, userOf } from '../rival/cluster.ts'
import { type Application, createCometNetwork } from '../rival/comet.ts'
import { type Caller, connectCrowd, connectHttpCrowd } from '../rival/comet-rpc.ts'
import { PAGES_AT_ONCE } from './cluster.ts'

export interface CometBankOptions {
  /** The programs of the node and of the application. */
  binary: string
  program: string
  accounts: number
  window: number
}

/** Starts a node's application, which ends with the site. */
async function startApplication(program: string, home: string, site: Site): Promise<Application> {
  const { fail, ended } = site
  const socket = join(home, 'bank.sock')
  const child = spawn(program, [home, socket], { detached: true, stdio: ['pipe', 'pipe', 'inherit'], signal: ended })
  child.on('error', fail).on('exit', () => fail(new Error(`the application in ${home} has ended`)))
  await once(child.stdout, 'data', { signal: ended })
  return { address: `unix://${socket}`, child }
}

let transactionsMade = 0

/** CometBFT drops a transaction that it has seen before. */
const numbered = (command: string): string => `${command} #${transactionsMade++}`

const signers: Signer[] = []

/** The format is that of abci/signatures.go. */
function sign(command: string, user: number): Buffer {
  signers[user] ??= new Signer(createKeyPair())
  const signer = signers[user]
  const bytes = Buffer.from(command)
  return Buffer.concat([Buffer.from(signer.publicKey, 'hex'), signer.sign(bytes), bytes])
}

export async function createCometBank(site: Site, options: CometBankOptions): Promise<Cluster> {
  const { binary, program, accounts, window } = options
  const transactionOf = (command: string, user = 0) => sign(numbered(command), user)
  const tellerOf = (caller: Caller): Teller => ({
    request: async (command) => JSON.parse(await caller.commit(transactionOf(command))),
    read: async (command) => JSON.parse(await caller.ask(command))
  })
  const { addressOf, ...network } = await createCometNetwork(site, binary, (home) =>
    startApplication(program, home, site)
  )
  const books = new Books(accounts)
  let opened: Promise<void> | undefined

  /** CometBFT takes the calls of one connection one after another, so each of these gets its own. */
  const clerk: Teller['request'] = async (command) => {
    const caller = await network.connectCaller(0)
    return tellerOf(caller).request(command).finally(caller.close)
  }
  const connect = async (node: number, action: 'pay' | 'read' = 'pay'): Promise<User> => {
    const caller = await network.connectCaller(node)
    opened ??= books.open({ request: clerk }, PAGES_AT_ONCE).catch(site.fail)
    await opened
    const teller = tellerOf(caller)
    return userOf(() => books[action](teller), caller.close, site)
  }
  const nextTransfers = (user: number, count: number) => {
    const transfers = Array.from({ length: count }, () => books.drawTransfer())
    const onExecuted = (): void => {
      for (const { book } of transfers) book()
    }
    return { bytes: transactionOf(transfers.map(({ command }) => command).join('\n'), user), onExecuted }
  }
  return {
    ...network,
    window,
    connect: (node) => connect(node),
    connectCrowd: (count) => connectCrowd(addressOf(0), site, count, nextTransfers),
    connectHttpCrowd: (count) => connectHttpCrowd(addressOf, site, count, nextTransfers),
    connectReader: () => connect(0, 'read'),
    audit: () => books.audit({ request: clerk }, PAGES_AT_ONCE)
  }
}
