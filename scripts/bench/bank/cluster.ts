import { join } from 'node:path'
import { PACKAGE_DIR } from '../../../dist/base/package.js'
import { HotPocketClient } from '../../../dist/client/node.js'
import { type BankName, Books, writeBank } from '../../../test/helpers/bank.js'
import type { Cluster, Site, User } from '../rival/cluster.js'
import { createDevnet } from '../rival/hp.js'

export interface BankOptions {
  name: BankName
  accounts: number
  window: number
}

/** The network that `devnet` makes for a project with the bank. Its users go through the client library. */
export async function createBankCluster(site: Site, { name, accounts, window }: BankOptions): Promise<Cluster> {
  const contract = join(site.dir, 'bank')
  await writeBank(contract, name)
  const { urlOf, ...devnet } = await createDevnet(site, { packageDir: PACKAGE_DIR, contract, sandbox: 'on' })
  const books = new Books(accounts)
  const clients: HotPocketClient[] = []
  let opened: Promise<void> | undefined

  const connectClient = async (node: number, sign = false): Promise<HotPocketClient> => {
    const client = await HotPocketClient.connect(urlOf(node), { reconnect: false, sign })
    clients.push(client)
    // The first user opens the accounts, and nobody is let in before that is done.
    opened ??= books.open(client).catch(site.fail)
    await opened
    return client
  }
  const connect = async (node: number, action: 'pay' | 'read' = 'pay', sign = false): Promise<User> => {
    const client = await connectClient(node, sign)
    const user: User = {
      send: () => void books[action](client).then(() => user.onAnswers(1), site.fail),
      onAnswers: () => {},
      close: () => void client.close()
    }
    return user
  }
  return {
    ...devnet,
    window,
    connect,
    connectCrowd: (count) => Promise.all(Array.from({ length: count }, (_, index) => connect(index))),
    connectSigners: (count) => Promise.all(Array.from({ length: count }, (_, index) => connect(index, 'pay', true))),
    connectReader: () => connect(0, 'read'),
    audit: async () => books.audit(await connectClient(0)),
    stop: async () => {
      await Promise.all(clients.map((client) => client.close()))
      await devnet.stop()
    }
  }
}
