/**
 * Keeps a pod's records as Secrets, through the API server and the pod's service account. The pod makes them itself,
 * so that a Secret which is there already proves that its key may have voted. No manifest lists them, and so they
 * outlive `kubectl delete -k`, as the volumes do.
 */
import { readFile } from 'node:fs/promises'
import type { IncomingMessage } from 'node:http'
import { request } from 'node:https'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import * as v from 'valibot'
import { messageOf } from '../../base/util/thrown.ts'
import { CliError } from '../errors.ts'
import { toText } from '../named-file.ts'
import type { Entry, Records } from './records.ts'

const ACCOUNT = '/var/run/secrets/kubernetes.io/serviceaccount'
const TIMEOUT_MS = 30_000
const SECRET = v.object({ data: v.optional(v.record(v.string(), v.string()), {}) })
const REFUSAL = v.object({ message: v.string(), details: v.optional(v.object({ kind: v.optional(v.string()) })) })

interface Answer {
  status: number
  body: unknown
}

/** Calls the API server. `path` names objects in the pod's namespace, as in `secrets` or `pods/NAME`. */
export type KubernetesApi = (method: string, path: string, body?: object) => Promise<Answer>

export const callFromPod: KubernetesApi = async (method, path, body) => {
  const { KUBERNETES_SERVICE_HOST: host, KUBERNETES_SERVICE_PORT: port } = process.env
  if (!host) throw new Error('KUBERNETES_SERVICE_HOST is not set, so this is not a pod')
  const read = async (name: string) => (await readFile(join(ACCOUNT, name), 'utf8')).trim()
  const group = path.startsWith('statefulsets') ? 'apis/apps' : 'api'
  const content = body === undefined ? '' : JSON.stringify(body)
  const options = {
    host,
    port,
    method,
    path: `/${group}/v1/namespaces/${await read('namespace')}/${path}`,
    ca: await read('ca.crt'),
    headers: {
      authorization: `Bearer ${await read('token')}`,
      'content-type': 'application/json',
      // Node.js gives a DELETE no length by itself, and its body would be lost.
      'content-length': Buffer.byteLength(content)
    },
    timeout: TIMEOUT_MS
  }
  const response = await new Promise<IncomingMessage>((resolve, reject) => {
    const call = request(options, resolve).on('error', reject)
    call.on('timeout', () => call.destroy(new Error('the API server does not answer'))).end(content)
  })
  return { status: response.statusCode ?? 0, body: JSON.parse(await text(response)) }
}

class SecretEntry implements Entry {
  readonly api: KubernetesApi
  readonly name: string
  readonly field: string
  readonly place: string

  constructor(api: KubernetesApi, name: string, field: string) {
    this.api = api
    this.name = name
    this.field = field
    this.place = `the Secret ${name}`
  }

  /** Returns null if the API server itself answers with the status `harmless`. A proxy's 404 proves nothing. */
  async #call(verb: string, harmless: number | null, ...call: Parameters<KubernetesApi>): Promise<Answer | null> {
    const failure = (why: string) => new CliError(`cannot ${verb} ${this.place}: ${why}`)
    const answer = await this.api(...call).catch((error: unknown) => Promise.reject(failure(messageOf(error))))
    if (answer.status >= 200 && answer.status < 300) return answer
    const refusal = v.is(REFUSAL, answer.body) ? answer.body : null
    if (answer.status === harmless && refusal?.details?.kind === 'secrets') return null
    const remedy = answer.status === 403 ? "; the pod's Role must allow that" : ''
    throw failure(`${refusal?.message ?? `status ${answer.status}`}${remedy}`)
  }

  async read(): Promise<string | null> {
    const answer = await this.#call('read', 404, 'GET', `secrets/${this.name}`)
    if (answer === null) return null
    const value = v.parse(SECRET, answer.body).data[this.field]
    if (value === undefined) throw new CliError(`${this.place} has no entry named ${this.field}`)
    return toText(Buffer.from(value, 'base64'), this.place)
  }

  #secretOf(value: string): object {
    const metadata = { name: this.name, labels: { 'app.kubernetes.io/name': 'hp-p2p' } }
    return { metadata, stringData: { [this.field]: value } }
  }

  async create(value: string): Promise<void> {
    await this.#call('create', 409, 'POST', 'secrets', this.#secretOf(value))
  }

  async replace(value: string): Promise<void> {
    await this.#call('update', null, 'PUT', `secrets/${this.name}`, this.#secretOf(value))
  }

  async remove(): Promise<void> {
    await this.#call('delete', 404, 'DELETE', `secrets/${this.name}`)
  }
}

export function secretRecords(pod: string, api = callFromPod): Records {
  return {
    key: new SecretEntry(api, `${pod}-key`, 'seckey'),
    unused: (name) => new SecretEntry(api, `${name}-unused`, 'pubkey')
  }
}
