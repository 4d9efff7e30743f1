/** One user for each of the three clients. Each makes a call as its manual says, and tells the result in common terms. */
import { spawn } from 'node:child_process'
import { createInterface } from 'node:readline'
import { HotPocketClient, HotPocketClientError } from '../../src/client/node.ts'
import { toJson } from '../../src/sdk/node/exact-json.ts'
import { callCli } from './call-cli.ts'
import { onCleanup } from './cleanup.ts'
import { findPython } from './python.ts'
import { PATIENCE_MS } from './wait.ts'

export interface Call {
  verb: 'request' | 'outcome' | 'read' | 'download' | 'follow'
  /** For `outcome` the ticket, and for `follow` the topic. */
  message: string
  urls: string[]
  network?: string
  timeoutS?: number
  acceptsStale?: boolean
  /** Only for `follow`, which ends after `count` events. */
  cursor?: string
  read?: string
  count?: number
}

export interface Seen {
  kind?: 'text' | 'json' | 'bytes'
  /** The answer as the command prints it. */
  text?: string
  code?: string
  /** After `none`, the call may be repeated. After `unknown`, there is a ticket. */
  effect?: 'none' | 'executed' | 'unknown'
  ticket?: string
  /** From the mark of a node that is cut off. */
  ageMs?: number
  file?: { name: string; type: string; hex: string }
  heard?: string[]
}

export interface ClientUser {
  name: string
  /** What this client does not tell its user. */
  lacks: (keyof Seen)[]
  call(call: Call): Promise<Seen>
}

const TIMEOUT_S = PATIENCE_MS / 1000
const fileOf = (path: string) => new URL(path, import.meta.url).pathname

/** The table "When a request fails" of docs/clients.md. */
function withEffect(seen: Seen): Seen {
  if (seen.code === undefined) return seen
  if (seen.ticket !== undefined) return { ...seen, effect: 'unknown' }
  return { ...seen, effect: ['no_answer', 'answer_dropped'].includes(seen.code) ? 'executed' : 'none' }
}

function describe(value: unknown): Seen {
  if (value instanceof Uint8Array) return { kind: 'bytes', text: `0x${Buffer.from(value).toString('hex')}` }
  return typeof value === 'string' ? { kind: 'text', text: value } : { kind: 'json', text: toJson(value) }
}

/** Does with a link what a browser does. */
async function fetchFile(link: string): Promise<Seen> {
  const response = await fetch(link)
  const disposition = response.headers.get('content-disposition') ?? ''
  const [, plain = '', escaped] = /filename="(.*)"(?:; filename\*=UTF-8''(.*))?/.exec(disposition) ?? []
  const name = escaped === undefined ? plain : decodeURIComponent(escaped)
  const type = response.headers.get('content-type')?.split(';')[0] ?? ''
  return { file: { name, type, hex: Buffer.from(await response.arrayBuffer()).toString('hex') } }
}

async function follow(client: HotPocketClient, call: Call, heard: string[]): Promise<void> {
  const { message, cursor = null, read, timeoutS = TIMEOUT_S } = call
  const events = await client.subscribe(message, {
    cursor,
    signal: AbortSignal.timeout(timeoutS * 1000),
    onGap: () => heard.push('gap'),
    onBehind: () => heard.push('behind'),
    ...(read !== undefined && { read, onState: (state) => heard.push(`state ${state}`) })
  })
  let left = call.count ?? 1
  for await (const { value } of events) {
    heard.push(`event ${value}`)
    if (--left === 0) return
  }
}

export const JAVASCRIPT_USER: ClientUser = {
  name: 'javascript',
  lacks: [],
  async call(call) {
    const { verb, message, urls, network, timeoutS = TIMEOUT_S } = call
    const seen: Seen = verb === 'follow' ? { heard: [] } : {}
    // The default timeout is the one that a node's reports can extend.
    const options = { timeoutMs: timeoutS * 1000, excusesTransfers: true }
    const onCutOff = call.acceptsStale
      ? ({ ageMs }: { ageMs: number }) => void Object.assign(seen, { ageMs })
      : undefined
    let client: HotPocketClient | undefined
    try {
      client = await HotPocketClient.connect(urls, { network })
      if (verb === 'follow') await follow(client, call, seen.heard ?? [])
      else if (verb === 'download') return await fetchFile(await client.link(message))
      else if (verb === 'read') Object.assign(seen, describe(await client.read(message, { ...options, onCutOff })))
      else if (verb === 'outcome') return describe(await client.outcome(message, options))
      else return describe(await client.request(message, options))
      return seen
    } catch (error) {
      if (!(error instanceof HotPocketClientError)) throw error
      const { code, ticket } = error
      return withEffect({ ...seen, code, ...(ticket !== undefined && { ticket }) })
    } finally {
      void client?.close()
    }
  }
}

/** One process makes all calls, one after another. */
export function startPythonUser(): ClientUser {
  const env = { PYTHONPATH: fileOf('../../dist/sdk') }
  const args = ['-B', '-S', fileOf('../fixtures/clients/scene_user.py')]
  const child = spawn(findPython(), args, { env, stdio: ['pipe', 'pipe', 'inherit'] })
  onCleanup(async () => void child.kill())
  const lines = createInterface({ input: child.stdout })[Symbol.asyncIterator]()
  return {
    name: 'python',
    lacks: [],
    async call(call) {
      child.stdin.write(`${JSON.stringify({ timeoutS: TIMEOUT_S, count: 1, ...call })}\n`)
      return withEffect(JSON.parse((await lines.next()).value!))
    }
  }
}

const FLAGS = { request: '--request', outcome: '--outcome', read: '--read', download: '--link', follow: '--subscribe' }

/** The exit statuses of docs/clients.md. A node that cannot be reached gives 3 too, and the command says so. */
function failureOf(status: number, stderr: string): Seen {
  const ticket = /--outcome (hpticket\S+)/.exec(stderr)?.[1]
  if (status === 3 && ticket !== undefined) return { effect: 'unknown', ticket }
  return { effect: status === 3 && !stderr.includes('is a node running there') ? 'executed' : 'none' }
}

export const COMMAND_USER: ClientUser = {
  name: 'command',
  lacks: ['kind', 'code'],
  async call({ verb, message, urls, network, timeoutS = TIMEOUT_S, cursor, read, count = 1, acceptsStale }) {
    const named = { network, timeout: timeoutS, cursor, read, count: verb === 'follow' ? count : undefined }
    const flags = Object.entries(named).flatMap(([name, value]) => (value === undefined ? [] : `--${name}=${value}`))
    if (acceptsStale) flags.push('--stale')
    const { code, stdout, stderr } = await callCli(['client', ...urls, FLAGS[verb], message, '--json', ...flags])
    const lines = stdout.match(/.+/g)?.map((line) => JSON.parse(line)) ?? []
    const failure = code === 0 ? {} : failureOf(code, stderr)
    if (verb === 'follow') return { heard: lines.map(({ type, value }) => `${type} ${value ?? ''}`.trim()), ...failure }
    if (code !== 0) return failure
    const [{ link, text, cutOff }] = lines
    return verb === 'download' ? await fetchFile(link) : { text, ...(cutOff && { ageMs: cutOff.ageMs }) }
  }
}
