/** The office on one PocketBase. Its rules decide who sees an order, and a page patches its list from the realtime API. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdirSync, writeFileSync } from 'node:fs'
import { get, type IncomingMessage } from 'node:http'
import { type AddressInfo, createServer } from 'node:net'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { setTimeout as delay } from 'node:timers/promises'
import type { Site } from '../rival/cluster.ts'
import { FIRMS, firmOf, OLD_ORDERS, type Server } from './scene.ts'

type Listed = { items: { item: string }[] }

const PASSWORD = 'only for the benchmark'
const SHOWN = 50

/** Passwords get the cheapest hash, because signing in is not measured. Without a superuser, PocketBase opens a browser. */
const migration = (users: number): string => `migrate((app) => {
  const firms = ${JSON.stringify(FIRMS)}
  const users = app.findCollectionByNameOrId('users')
  users.fields.add(new TextField({ name: 'firm' }))
  users.fields.getByName('password').cost = 4
  users.authAlert.enabled = false
  app.save(users)
  for (let at = 0; at < ${users}; at++)
    app.save(new Record(users, { email: at + '@example.org', password: '${PASSWORD}', firm: firms[at % 4] }))
  const own = 'buyer = @request.auth.firm || supplier = @request.auth.firm'
  const fields = ['buyer', 'supplier', 'item', 'status', 'due', 'file'].map((name) => ({ type: 'text', name }))
  app.save(new Collection({ type: 'base', name: 'orders', fields, listRule: own, viewRule: own, createRule: 'buyer = @request.auth.firm' }))
  for (let at = 0; at < ${OLD_ORDERS}; at++)
    app.db().newQuery("INSERT INTO orders (buyer, supplier, item, status) VALUES ({:buyer}, {:supplier}, {:item}, 'approved')")
      .bind({ buyer: firms[at % 4], supplier: firms[(at + 1 + at % 3) % 4], item: 'Rivets, lot ' + at }).execute()
  app.save(new Record(app.findCollectionByNameOrId('_superusers'), { email: 'admin@example.org', password: '${PASSWORD}' }))
})`

async function findFreeHost(): Promise<string> {
  const probe = createServer().listen(0, '127.0.0.1')
  await once(probe, 'listening')
  const { port } = probe.address() as AddressInfo
  await once(probe.close(), 'close')
  return `127.0.0.1:${port}`
}

export async function startPocketBase({ dir, ended, fail }: Site, program: string, users: number): Promise<Server> {
  const [host, migrations] = [await findFreeHost(), join(dir, 'migrations')]
  mkdirSync(migrations)
  writeFileSync(join(migrations, '1900000000_orders.js'), migration(users))
  const args = ['serve', '--dev=false', '--http', host, '--dir', join(dir, 'data'), '--migrationsDir', migrations]
  const child = spawn(program, args, { stdio: ['ignore', 'ignore', 'inherit'], signal: ended }).on('error', fail)
  const exited = new Promise((resolve) => child.once('close', resolve)).then(() =>
    fail(new Error('PocketBase has ended'))
  )

  async function call<Answer>(path: string, authorization = '', body?: object): Promise<Answer> {
    const headers = { authorization, 'content-type': 'application/json' }
    const response = await fetch(`http://${host}/api/${path}`, {
      headers,
      ...(body && { method: 'POST', body: JSON.stringify(body) })
    })
    if (!response.ok) throw new Error(`PocketBase, ${path}: ${await response.text()}`)
    return (response.status === 204 ? null : await response.json()) as Answer
  }
  while (!(await call('health').catch(() => false))) await delay(100, null, { signal: ended })

  // Opening a page is not measured, and this query is slow, so the pages of a firm share one answer.
  const firstPages = new Map<string, Promise<Listed>>()
  return {
    pids: () => [child.pid as number],
    enrol: async () => {},
    async open(index, screen) {
      const login = { identity: `${index}@example.org`, password: PASSWORD }
      const { token } = await call<{ token: string }>('collections/users/auth-with-password', '', login)
      const list = `collections/orders/records?perPage=${SHOWN}&skipTotal=1&sort=-@rowid`
      const firstPage = firstPages.get(firmOf(index)) ?? call<Listed>(list, token)
      firstPages.set(firmOf(index), firstPage)
      let { items } = await firstPage
      const [input] = (await once(get(`http://${host}/api/realtime`), 'response')) as [IncomingMessage]
      const lines = createInterface({ input }).on('error', (error: Error) => screen.fail(error.message))
      lines.on('line', (line) => {
        if (!line.startsWith('data:')) return
        const { clientId, record } = JSON.parse(line.slice('data:'.length))
        if (clientId !== undefined) {
          const subscribing = call('realtime', token, { clientId, subscriptions: ['orders/*'] })
          return void subscribing.then(
            () => screen.show(items),
            (error: Error) => screen.fail(error.message)
          )
        }
        items = [record, ...items.slice(0, SHOWN - 1)]
        screen.show(items)
      })
      return {
        order: (supplier, item) =>
          call('collections/orders/records', token, { buyer: firmOf(index), supplier, item, status: 'ordered' }),
        close: () => input.destroy()
      }
    },
    async stop() {
      child.kill('SIGKILL')
      await exited
    }
  }
}
