/**
 * The bare server is the oracle. A drawn visit goes to a drawn server (draw.ts), once alone and once under the adapter on a
 * real node. The statuses, the bodies, the headers that clients act on, and the files after each visit must be equal, apart
 * from what allowed.ts lists.
 */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import * as fs from 'node:fs'
import { type OutgoingHttpHeaders, request } from 'node:http'
import { join, relative } from 'node:path'
import { buffer } from 'node:stream/consumers'
import { fileURLToPath } from 'node:url'
import { isDeepStrictEqual } from 'node:util'
import { isMeantToRead } from '../../../src/adapters/http/writing-paths.ts'
import { MAIN } from '../../helpers/node-process.ts'
import { findFreePort, HOST } from '../../helpers/ports.ts'
import { type Tree, writeTree } from '../../helpers/trees.ts'
import { waitUntil } from '../../helpers/wait.ts'
import { withNodes } from '../sites.ts'
import { AGREED_FOLDER, ALLOWED, type Exchange, type Reply } from './allowed.ts'
import type { Call, Plan } from './draw.ts'
import { compareTimes, type Times } from './times.ts'

const SERVER = fileURLToPath(new URL('server.py', import.meta.url))
const COMPARED = [
  ...['content-type', 'content-length', 'content-range', 'accept-ranges', 'content-disposition', 'location', 'allow'],
  ...['etag', 'last-modified', 'cache-control', 'vary', 'set-cookie']
]
const PROJECT = {
  adapter: 'http',
  binary: 'python3',
  binargs: ['-S', 'bin/server.py', '8000'],
  adapteroptions: { timeout: 19, bytecode: false }
}
/** Older releases refuse these. The POSTs of two routes are declared as reads, whatever they do. */
const NEW_OPTIONS = { maxbody: 100, reads: ['/0/*', '/1/*'] }
/** The server stores these with a body, which it does not unpack. */
const OF_OBJECTS = { 'content-encoding': 'gzip', 'x-order_id': '7' }

async function ask(url: string, method: string, headers: OutgoingHttpHeaders = {}, body = ''): Promise<Reply> {
  const length = body.length > 0 && { 'content-length': Buffer.byteLength(body) }
  // A node may refuse a body, and close the connection while that is still being sent.
  const sent = request(url, { method, headers: { ...headers, ...length }, agent: false }).on('error', () => {})
  if (body.length > 2 ** 20) sent.setHeader('expect', '100-continue').flushHeaders()
  const [response] = await once(sent.end(body), 'response')
  return { status: response.statusCode, headers: response.headers, body: await buffer(response) }
}

function readFiles(stateDir: string): Tree {
  const root = join(stateDir, 'files')
  const files = fs.readdirSync(root, { recursive: true, encoding: 'utf8' }).map((name) => join(root, name))
  return Object.fromEntries(
    files.flatMap((path) => (fs.statSync(path).isFile() ? [[relative(root, path), fs.readFileSync(path, 'utf8')]] : []))
  )
}

function show({ status, headers, body }: Reply): string {
  const shown = COMPARED.flatMap((name) => (headers[name] === undefined ? [] : `${name}: ${headers[name]}`))
  return `${status} ${JSON.stringify(shown)} ${JSON.stringify(body.toString('utf8', 0, 200))}`
}

interface Site {
  origin: string
  stateDir: string
}

export class Oracle {
  private readonly bare: Site
  private readonly adapted: Site
  /** How many responses were equal, and how many requests the adapter has rightly refused. */
  readonly counts = { equal: 0, refused: 0 }
  #ledger = 0
  /** What the adapted server has last shown: the ETag and the date of each file, and its folder. */
  readonly #tags = new Map<string, string>()
  readonly #dates = new Map<string, string>()
  #place: string | undefined
  /** What the files have on both sides. */
  #times: Times = {}

  constructor(bare: Site, adapted: Site) {
    this.bare = bare
    this.adapted = adapted
  }

  /** Returns the first difference, because all later ones may follow from it. */
  async visit({ plan, calls }: { plan: Plan; calls: Call[] }): Promise<string | null> {
    const beganMs = Date.now()
    this.#tags.clear()
    this.#dates.clear()
    this.#place = undefined
    await ask(`${this.bare.origin}/reset`, 'POST', {}, JSON.stringify(plan))
    const { status } = await this.#askAdapted('/reset', 'POST', {}, JSON.stringify(plan))
    if (status !== 200) throw new Error(`the adapted server answers its reset with ${status}`)
    const first = await this.#compareTimes(beganMs)
    if (first !== null) return `after the reset: ${first}`
    for (const [index, call] of calls.entries()) {
      const sinceMs = Date.now()
      const found =
        (await this.#compare(call, plan)) ?? (await this.#compareFiles()) ?? (await this.#compareTimes(sinceMs))
      if (found !== null)
        return `call ${index + 1}: ${JSON.stringify(call)}\nroute: ${JSON.stringify(plan.routes[call.route])}\n${found}`
    }
    return await this.#compareTimes(Date.now(), 'POST')
  }

  async #exchangeBareTimes(given: Times = {}): Promise<Times> {
    return JSON.parse(String((await ask(`${this.bare.origin}/times`, 'POST', {}, JSON.stringify(given))).body))
  }

  /** @param method POST asks the server for ledgers. GET asks the one for reads, if the bare server has changed a time. */
  async #compareTimes(sinceMs: number, method = 'GET'): Promise<string | null> {
    const [before, bare] = [this.#times, await this.#exchangeBareTimes()]
    if (method === 'GET' && isDeepStrictEqual(bare, before)) return null
    const adapted: Times = JSON.parse(String((await this.#askAdapted('/times', method, {})).body))
    const found = compareTimes(before, bare, adapted, sinceMs)
    if (found === null) this.#times = await this.#exchangeBareTimes(adapted)
    return found
  }

  async #askAdapted(target: string, method: string, headers: OutgoingHttpHeaders, body = ''): Promise<Reply> {
    const url = this.adapted.origin + target
    const reply = await ask(url, method, { ...headers, referer: url, 'hp-after': this.#ledger }, body)
    this.#ledger = Math.max(this.#ledger, Number(reply.headers['hp-ledger'] ?? 0))
    return reply
  }

  /** The bare server takes one request at a time, so the next response shows that it has finished. */
  async #askBare(target: string, method: string, headers: OutgoingHttpHeaders, body: string): Promise<Reply> {
    const reply = await ask(this.bare.origin + target, method, headers, body)
    await ask(this.bare.origin, 'GET')
    return reply
  }

  async #compare(call: Call, { routes }: Plan): Promise<string | null> {
    const { method, route, name, to, range, condition, dateCondition } = call
    const [tag, date] = [this.#tags.get(name), this.#dates.get(name)]
    const headers = {
      ...(call.bodyBytes > 0 && OF_OBJECTS),
      ...(range && { range }),
      ...(condition && tag && { [condition]: tag }),
      ...(dateCondition && date && { [dateCondition]: date })
    }
    const body = 'u'.repeat(call.bodyBytes)
    const place = call.namesPlace ? this.#place : undefined
    const targetAt = (folder: string | undefined) =>
      `/${route}/${encodeURIComponent(name)}?to=${encodeURIComponent(to)}${folder ? `&at=${encodeURIComponent(folder)}` : ''}`
    const askBare = (method: string) => this.#askBare(targetAt(place && this.bare.stateDir), method, headers, body)
    const reply = await this.#askAdapted(targetAt(place), method, headers, body)
    const isUpload = body.length >= 6 * 2 ** 20
    const exchange: Exchange = {
      method,
      isRead: !isUpload && isMeantToRead(NEW_OPTIONS.reads, { method, target: targetAt(place) }),
      isAgreed: isUpload || reply.headers['idempotency-key'] !== undefined,
      origin: this.bare.origin,
      folder: this.bare.stateDir,
      rehearse: (method) => this.#rehearse(method, () => askBare(method))
    }
    for (const { refuses } of ALLOWED) {
      if (!(await refuses?.(exchange, reply.status))) continue
      this.counts.refused++
      return null
    }
    let due = await askBare(method)
    for (const { adapt } of ALLOWED) due = (await adapt?.(due, exchange)) ?? due
    if (show(due) !== show(reply) || !due.body.equals(reply.body))
      return `the responses differ\n  due:     ${show(due)}\n  adapted: ${show(reply)}`
    if (reply.headers.etag !== undefined) this.#tags.set(name, reply.headers.etag)
    if (reply.headers['last-modified'] !== undefined) this.#dates.set(name, reply.headers['last-modified'])
    if (routes[route]?.page === 'place' && reply.status === 200 && method !== 'HEAD') this.#place = String(reply.body)
    this.counts.equal++
    return null
  }

  async #rehearse(method: string, send: () => Promise<Reply>): Promise<Reply & { writes: boolean }> {
    const root = join(this.bare.stateDir, 'files')
    const before = readFiles(this.bare.stateDir)
    const times = await this.#exchangeBareTimes()
    const reply = await send()
    const setsTime = method === 'POST' && !isDeepStrictEqual(await this.#exchangeBareTimes(), times)
    const writes = setsTime || !isDeepStrictEqual(readFiles(this.bare.stateDir), before)
    fs.rmSync(root, { recursive: true })
    fs.mkdirSync(root)
    writeTree(root, before)
    await this.#exchangeBareTimes(times)
    return { ...reply, writes }
  }

  async #compareFiles(): Promise<string | null> {
    const [bare, adapted] = [readFiles(this.bare.stateDir), readFiles(this.adapted.stateDir)]
    const names = Object.keys({ ...bare, ...adapted }).filter((name) => bare[name] !== adapted[name])
    const brief = (files: Tree) => JSON.stringify(names.map((name) => [name, files[name]?.slice(-60) ?? null]))
    return names.length === 0 ? null : `the files differ\n  bare:    ${brief(bare)}\n  adapted: ${brief(adapted)}`
  }
}

/**
 * Runs the server bare and on one node during `use`.
 *
 * @param dir an empty directory for the node
 * @param main the built hp-p2p under test
 * @param keepreader the adapter's option
 */
export async function withOracle<T>(
  dir: string,
  use: (oracle: Oracle) => Promise<T>,
  { main = MAIN, keepreader = false } = {}
): Promise<T> {
  const json = {
    ...PROJECT,
    adapteroptions: { ...PROJECT.adapteroptions, ...(main === MAIN && NEW_OPTIONS), ...(keepreader && { keepreader }) }
  }
  const files = { 'contract.json': JSON.stringify(json), 'bin/server.py': fs.readFileSync(SERVER, 'utf8') }
  const project = writeTree(join(dir, 'project'), files)
  const stateDir = fs.mkdtempSync('/tmp/hp-bare-'.slice(0, AGREED_FOLDER.length - 6))
  const port = await findFreePort()
  const child = spawn('python3', ['-S', SERVER, String(port)], { cwd: stateDir, stdio: 'inherit' })
  const kill = () => child.kill('SIGKILL')
  process.once('exit', kill)
  try {
    const origin = `http://${HOST}:${port}`
    await waitUntil('the bare server listens', () => ask(origin, 'GET').catch(() => null))
    return await withNodes({ project, dir: join(dir, 'net'), nodes: 1, main }, (network) =>
      use(new Oracle({ origin, stateDir }, { origin: network.originOf(0), stateDir: join(dir, 'net/node1/state') }))
    )
  } finally {
    process.off('exit', kill)
    kill()
    fs.rmSync(stateDir, { recursive: true, force: true })
  }
}
