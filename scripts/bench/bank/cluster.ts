import { copyFile, mkdir, readFile, rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { pathToFileURL } from 'node:url'
import { PACKAGE_DIR } from '../../../dist/base/util/package.js'
import { type BankName, Books, writeBank } from '../../../test/helpers/bank.ts'
import { type Cluster, connectInTurn, localAddressOf, type Site, type User, userOf } from '../rival/cluster.ts'
import { createDevnet } from '../rival/hp.ts'
import { type Call, connectHttpUsers } from '../rival/http-users.ts'

type Library = typeof import('../../../dist/client/node.js')
type Client = Awaited<ReturnType<Library['HotPocketClient']['connect']>>

/** So many pages of accounts are opened or added up at once, which lets them share a ledger. */
export const PAGES_AT_ONCE = 10
/** A client must not give its node up while that is frozen for the other networks' turns. */
const SILENT_MS = 600_000

export interface BankOptions {
  name: BankName
  accounts: number
  window: number
  /** The built copy whose node, contract library and client run. The default is this one. */
  packageDir?: string
  /** A SQLite database with the open accounts, with which the network begins. */
  database?: string
  /** Each transfer of the bank `node` emits an event. */
  emits?: boolean
  /** The bank `node` gets a gate, which admits a transfer only from an account that can pay it. */
  hasGate?: boolean
  /** Keys of every node's hp.cfg that differ from those of `devnet`. */
  settings?: Record<string, unknown>
}

const GATE = `({ text }, { state }) => {
  const [command, from, , amount] = text.split(' ')
  return command !== 'pay' || balanceOf(state, Number(from)) >= Number(amount)
}`

async function addGate(project: string): Promise<void> {
  const [source, description] = [join(project, 'bin/contract.mjs'), join(project, 'contract.json')]
  await writeFile(source, (await readFile(source, 'utf8')).replace(/\)\n$/, `, { gate: ${GATE} })\n`))
  await writeFile(description, JSON.stringify({ ...JSON.parse(await readFile(description, 'utf8')), gate: true }))
}

/** Gives the project the state that the bank has after its migration. */
async function seedState(state: string, database: string): Promise<void> {
  await mkdir(state, { recursive: true })
  await copyFile(database, join(state, 'db.sqlite'))
  await writeFile(join(state, 'migrations.count'), '1\n')
}

/** The network that `devnet` makes for a project with the bank. Its users go through the client library. */
export async function createBankCluster(site: Site, options: BankOptions): Promise<Cluster> {
  const { name, accounts, window, packageDir = PACKAGE_DIR, database, settings = {} } = options
  const { HotPocketClient, wsOpener }: Library = await import(
    pathToFileURL(join(packageDir, 'dist/client/node.js')).href
  )
  const contract = join(site.dir, 'bank')
  await writeBank(contract, name, 0, join(packageDir, 'dist/cli/bin.cjs'))
  if (options.emits) {
    const source = join(contract, 'bin/contract.mjs')
    await writeFile(source, (await readFile(source, 'utf8')).replace('EMITS = false', 'EMITS = true'))
  }
  if (options.hasGate) await addGate(contract)
  if (database !== undefined) await seedState(join(contract, 'state'), database)
  const { urlOf, ...devnet } = await createDevnet(site, { packageDir, contract, sandbox: 'on', settings })
  // Each node now has its own copy.
  await rm(join(contract, 'state'), { recursive: true, force: true })
  const books = new Books(accounts)
  const clients = new Set<Client>()
  let repeats = 0
  let opened = database === undefined ? undefined : Promise.resolve()

  const connectClient = async (node: number, user = node): Promise<Client> => {
    const openWebSocket = wsOpener({ localAddress: localAddressOf(user) }, SILENT_MS)
    const client = await HotPocketClient.connect(urlOf(node), { reconnect: false, sign: true, openWebSocket })
    clients.add(client)
    // The first user opens the accounts, and nobody is let in before that is done.
    opened ??= books.open(client, PAGES_AT_ONCE).catch(site.fail)
    await opened
    return client
  }
  const connect = async (node: number, user?: number, action: 'pay' | 'read' = 'pay'): Promise<User> => {
    const client = await connectClient(node, user)
    return userOf(
      () => books[action](client),
      () => client.close().then(() => clients.delete(client)),
      site
    )
  }
  /** Repeats a request as the manual advises, and as the client library does by itself. */
  const post = async (call: Call, command: string, key?: string): Promise<unknown> => {
    const { status, headers, text } = await call('/v1/request', command, key ? { 'Idempotency-Key': key } : {})
    if (status === 200) return JSON.parse(text)
    if (status !== 503 && status !== 504) throw new Error(`status ${status}: ${text}`)
    if (repeats++ === 0) console.error(`${packageDir} makes a user repeat a request: ${status} ${text.trim()}`)
    await delay(1000 * Number(headers['retry-after'] ?? 1))
    return await post(call, command, headers['idempotency-key'] as string | undefined)
  }
  return {
    ...devnet,
    window,
    connect,
    connectCrowd: (count) => connectInTurn(count, connect),
    connectHttpCrowd: (count) =>
      connectHttpUsers(site, count, {
        urlOf,
        cheapPath: '/v1/info',
        ask: (call) => books.pay({ request: (command) => post(call, command) })
      }),
    connectReader: () => connect(0, 0, 'read'),
    audit: async () => {
      const client = await connectClient(0)
      await books.audit(client, PAGES_AT_ONCE)
      await client.close()
    },
    stop: async () => {
      if (repeats > 0) console.error(`${packageDir} has made users repeat ${repeats} requests`)
      await Promise.all([...clients].map((client) => client.close()))
      await devnet.stop()
    }
  }
}
