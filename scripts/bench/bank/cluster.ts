import { existsSync } from 'node:fs'
import { mkdir, readFile, rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { PACKAGE_DIR } from '../../../dist/base/package.js'
import { type BankName, Books, writeBank } from '../../../test/helpers/bank.js'
import { type Cluster, type Site, type User, userOf } from '../rival/cluster.js'
import { createDevnet } from '../rival/hp.js'
import { PAGES_AT_ONCE } from './systems.js'

type Library = typeof import('../../../dist/client/node.js')
type Client = Awaited<ReturnType<Library['HotPocketClient']['connect']>>

export interface BankOptions {
  name: BankName
  accounts: number
  window: number
  /** The built copy whose node, contract library and client run. The default is this one. */
  packageDir?: string
  isUnsigned?: boolean
  /** A folder in which the network and its books outlast the turn, so that the next one need not open the accounts. */
  keepIn?: string | undefined
}

/**
 * Takes the sums that the last turn has audited. They are missing until this turn has audited too, because a turn
 * that fails leaves transfers in doubt. Without them the network begins anew.
 */
async function takeKeptSums(dir: string): Promise<number[] | undefined> {
  const path = join(dir, 'books.json')
  const sums = existsSync(path) ? (JSON.parse(await readFile(path, 'utf8')) as number[]) : undefined
  await rm(sums === undefined ? join(dir, 'network') : path, { recursive: true, force: true })
  await mkdir(dir, { recursive: true })
  return sums
}

/** The network that `devnet` makes for a project with the bank. Its users go through the client library. */
export async function createBankCluster(site: Site, options: BankOptions): Promise<Cluster> {
  const { name, accounts, window, packageDir = PACKAGE_DIR, isUnsigned, keepIn } = options
  const { HotPocketClient }: Library = await import(pathToFileURL(join(packageDir, 'dist/client/node.js')).href)
  const contract = join(site.dir, 'bank')
  await writeBank(contract, name, 0, join(packageDir, 'dist/cli/bin.cjs'))
  const sums = keepIn === undefined ? undefined : await takeKeptSums(keepIn)
  const place = { ...site, dir: keepIn ?? site.dir }
  const { urlOf, ...devnet } = await createDevnet(place, { packageDir, contract, sandbox: 'on' })
  const books = new Books(accounts, sums)
  const clients: Client[] = []
  let opened = sums === undefined ? undefined : Promise.resolve()

  const connectClient = async (node: number): Promise<Client> => {
    const client = await HotPocketClient.connect(urlOf(node), { reconnect: false, sign: !isUnsigned })
    clients.push(client)
    // The first user opens the accounts, and nobody is let in before that is done.
    opened ??= books.open(client, PAGES_AT_ONCE).catch(site.fail)
    await opened
    return client
  }
  const connect = async (node: number, action: 'pay' | 'read' = 'pay'): Promise<User> => {
    const client = await connectClient(node)
    return userOf(
      () => books[action](client),
      () => client.close(),
      site
    )
  }
  return {
    ...devnet,
    window,
    connect,
    connectCrowd: (count) => Promise.all(Array.from({ length: count }, (_, index) => connect(index))),
    connectReader: () => connect(0, 'read'),
    audit: async () => {
      await books.audit(await connectClient(0), PAGES_AT_ONCE)
      if (keepIn !== undefined) await writeFile(join(keepIn, 'books.json'), JSON.stringify(books.sums))
    },
    stop: async () => {
      await Promise.all(clients.map((client) => client.close()))
      await devnet.stop()
    }
  }
}
