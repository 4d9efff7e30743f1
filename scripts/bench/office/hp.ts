/** The office on hp-p2p. Each page runs the template's code as deployed, with stand-ins for React and the browser. */
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { pathToFileURL } from 'node:url'
import { compileFunction } from 'node:vm'
import { createKeyPair } from '../../../dist/base/crypto/index.js'
import type { Site } from '../rival/cluster.ts'
import { createDevnet } from '../rival/hp.ts'
import { buildProject, VERSION } from './project.ts'
import { addressOf, firmOf, OLD_ORDERS, type Page, type Screen, type Server } from './scene.ts'

type Library = typeof import('../../../dist/client/node.js')
type Rows = Parameters<Screen['show']>[0]
type Shown = { rows?: Rows; value?: unknown; problem?: string }

interface PageModule {
  api: { request(name: string, input: object): Promise<unknown> }
  useSession(): void
  useOrders(): void
}

/** One request of the setup stays within the template's budget. */
const BATCH = { members: 50, orders: 2000 }
const GLOBALS = ['module', 'require', 'setInterval', 'addEventListener', 'document', 'localStorage']

/** Like the template's frame, it mounts the list once the session has come. */
function loadPage(run: ReturnType<typeof compileFunction>, imports: object, screen: Screen): Page {
  const cleanups: (() => void)[] = []
  const module = { exports: {} as PageModule }
  let isSignedIn = false
  const render = ({ value, rows = value as Rows, problem }: Shown = {}): void => {
    if (problem !== undefined) screen.fail(problem)
    else if (Array.isArray(rows)) screen.show(rows)
    else if (value !== undefined && !isSignedIn) {
      isSignedIn = true
      module.exports.useOrders()
    }
  }
  const update = (next?: Shown | ((old: Shown) => Shown)): void => render(typeof next === 'function' ? next({}) : next)
  const react = {
    useId: () => 'list',
    useState: (first: unknown) => [first, update],
    useEffect: (effect: () => () => void) => cleanups.push(effect())
  }
  // Real pages were opened at different times, so a short turn must get its share of their polls.
  const repeat = (work: () => void, ms: number): void => {
    const tick = (): void => {
      timer = setTimeout(tick, ms)
      work()
    }
    let timer = setTimeout(tick, Math.random() * ms)
    cleanups.push(() => clearTimeout(timer))
  }
  const storage = Object.create({ setItem() {}, removeItem() {} })
  run(
    module,
    (name: string) => (name === 'react' ? react : imports),
    repeat,
    () => {},
    { hidden: false },
    storage
  )
  module.exports.useSession()
  return {
    order: (supplier, item) => module.exports.api.request('order', { supplier, item }),
    close: () => cleanups.splice(0).map((cleanup) => cleanup())
  }
}

export async function startHp(site: Site, packageDir: string): Promise<Server> {
  const { HotPocketClient, HotPocketClientError, wsOpener }: Library = await import(
    pathToFileURL(join(packageDir, 'dist/library/client.js')).href
  )
  const project = buildProject(packageDir, site.dir)
  const run = compileFunction(project.page, GLOBALS)
  const devnet = await createDevnet(site, { packageDir, contract: project.contract, sandbox: 'on' })
  const nodes = Array.from({ length: site.size }, (_, node) => node)
  const keys: ReturnType<typeof createKeyPair>[] = []

  /** Resolves with the network's id. */
  async function start(node: number): Promise<string> {
    devnet.start(node)
    for (;;) {
      const response = await fetch(new URL('/v1/info', devnet.urlOf(node).replace('ws', 'http'))).catch(() => null)
      if (response?.ok) return ((await response.json()) as { fullNetworkId: string }).fullNetworkId
      await delay(50, null, { signal: site.ended })
    }
  }
  const [network = ''] = await Promise.all(nodes.map(start))

  return {
    pids: devnet.pids,
    stop: devnet.stop,
    async enrol(count) {
      const client = await HotPocketClient.connect(devnet.urlOf(0), { sign: true })
      for (let at = 0; keys.length === 0 && at < OLD_ORDERS; at += BATCH.orders)
        await client.request(`fill ${BATCH.orders}`)
      while (keys.length < count) {
        const fresh = Array.from({ length: Math.min(BATCH.members, count - keys.length) }, () => createKeyPair())
        const people = fresh.map(({ publicKey }, at) => [firmOf(keys.length + at), publicKey])
        await client.request(`enrol ${JSON.stringify(people)}`)
        keys.push(...fresh)
      }
      await client.close()
    },
    async open(index, screen) {
      const urls = nodes.map((node) => devnet.urlOf(index + node))
      const keyPair = keys[index] as (typeof keys)[number]
      const openWebSocket = wsOpener({ localAddress: addressOf(index) })
      // These are the options of the template's network.ts.
      const client = await HotPocketClient.connect(urls, {
        keyPair,
        network,
        trust: urls.slice(0, 1),
        sign: true,
        maxDelayMs: 3000,
        openWebSocket
      })
      const settings = { version: VERSION, isTrial: false }
      const page = loadPage(run, { HotPocketClientError, client, settings, explainRefusal: () => null }, screen)
      return {
        order: page.order,
        isAway: () => client.url === null || client.isVerifying,
        close: () => Promise.all([page.close(), client.close()])
      }
    },
    restart: () => start(0),
    async crash() {
      await devnet.kill(0)
      if (site.size === 1) await start(0)
    }
  }
}
