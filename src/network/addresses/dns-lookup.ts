/**
 * A replacement for `dns.lookup` when dialling peers. Node.js calls getaddrinfo on the thread pool, and each call
 * blocks a thread while a name server does not answer. A few such dials would starve file access and LevelDB, and delay
 * the process's exit.
 *
 * This resolver reads the hosts file and queries the DNS asynchronously, honouring `search` and `ndots`. Only names
 * that neither knows go to getaddrinfo, one at a time.
 */

import dns from 'node:dns'
import { readFile } from 'node:fs/promises'
import { isIP, type LookupFunction } from 'node:net'
import { ADDRESS_ATTEMPT_MS } from '../../base/net/open-socket.ts'
import { Mutex } from '../../base/util/mutex.ts'
import { errorCodeOf } from '../../base/util/thrown.ts'

type Address = dns.LookupAddress

export interface NameSources {
  hosts: string
  resolvConf: string
  /** Overrides the servers of resolv.conf. */
  servers?: string[]
  system(name: string): Promise<Address[]>
}

const SYSTEM: NameSources = {
  hosts: '/etc/hosts',
  resolvConf: '/etc/resolv.conf',
  system: (name) => dns.promises.lookup(name, { all: true })
}

/** A lookup times out before the dial does, so that the dial can use a partial result. */
const QUERY_TIMEOUT_MS = 1000
const NAME_TIMEOUT_MS = 3000
const SILENT = new Set(['ETIMEOUT', 'ECANCELLED'])

export class NameResolver {
  readonly #sources: NameSources
  /** Several dials of one name wait for one answer. */
  readonly #running = new Map<string, Promise<Address[]>>()
  readonly #askingSystem = new Mutex()

  constructor(sources: NameSources = SYSTEM) {
    this.#sources = sources
  }

  readonly lookup: LookupFunction = (name, options, callback) => {
    const family = familyNumberOf(options.family)
    this.find(name).then(
      (all) => {
        const fitting = all.filter((each) => family === 0 || each.family === family)
        const [first] = fitting
        if (first === undefined) callback(fail(name, 'ENOTFOUND', 'it has no address of this kind'), '')
        else if (options.all === true) callback(null, fitting)
        else callback(null, first.address, first.family)
      },
      (error: NodeJS.ErrnoException) => callback(error, '')
    )
  }

  /** All addresses of a name. Rejects with an error that has a `code`, as `dns.lookup` does. */
  find(name: string): Promise<Address[]> {
    const known = this.#running.get(name)
    if (known !== undefined) return known
    const work = this.#find(name).finally(() => this.#running.delete(name))
    this.#running.set(name, work)
    return work
  }

  async #find(name: string): Promise<Address[]> {
    const family = isIP(name)
    if (family !== 0) return [{ address: name, family }]
    const listed = findInHosts(await readText(this.#sources.hosts), name)
    if (listed.length > 0) return listed
    // Names of mDNS (RFC 6762) are not for the DNS.
    if (!/\.local\.?$/i.test(name)) {
      try {
        return await this.#ask(name)
      } catch (error) {
        if (errorCodeOf(error) !== 'ENOTFOUND') throw error
      }
    }
    return await this.#askingSystem.run(() => this.#sources.system(name))
  }

  /** Rejects with the code ENOTFOUND only when the servers have answered for each form of the name. */
  async #ask(name: string): Promise<Address[]> {
    const resolver = new dns.promises.Resolver({ timeout: QUERY_TIMEOUT_MS, tries: 2 })
    if (this.#sources.servers !== undefined) resolver.setServers(this.#sources.servers)
    const timer = setTimeout(() => resolver.cancel(), NAME_TIMEOUT_MS)
    let isSilent = false
    const ask = async (query: Promise<string[]>, family: 4 | 6): Promise<Address[]> => {
      try {
        return (await query).map((address) => ({ address, family }))
      } catch (error) {
        isSilent ||= SILENT.has(errorCodeOf(error) ?? '')
        return []
      }
    }
    try {
      // The queries run in parallel, so that a silent search domain does not delay the others.
      const forms = fullNames(name, await readText(this.#sources.resolvConf))
      const answers = await Promise.all(
        forms.map(async (form) =>
          (await Promise.all([ask(resolver.resolve4(form), 4), ask(resolver.resolve6(form), 6)])).flat()
        )
      )
      const found = answers.find((each) => each.length > 0)
      if (found !== undefined) return found
    } finally {
      clearTimeout(timer)
    }
    throw isSilent
      ? fail(name, 'ETIMEOUT', 'the name servers do not answer')
      : fail(name, 'ENOTFOUND', 'there is no such name')
  }
}

/** Returns 0 if any family will do. */
function familyNumberOf(family: dns.LookupOptions['family']): 0 | 4 | 6 {
  if (family === 4 || family === 'IPv4') return 4
  return family === 6 || family === 'IPv6' ? 6 : 0
}

const names = new NameResolver()
/** The `lookup` option for `net.connect`. */
export const { lookup } = names
export const findAddresses = (name: string): Promise<Address[]> => names.find(name)
/**
 * @libp2p/tcp passes these on to `net.connect`, although its type omits them.
 */
export const TCP_DIAL_OPTIONS: object = { lookup, autoSelectFamilyAttemptTimeout: ADDRESS_ATTEMPT_MS }

function fail(name: string, code: string, why: string): NodeJS.ErrnoException {
  return Object.assign(new Error(`${name} was not found: ${why}`), { code })
}

/** A missing file reads as empty. */
async function readText(path: string): Promise<string> {
  return await readFile(path, 'utf8').catch(() => '')
}

/** Searches a file in the format of hosts(5). */
export function findInHosts(text: string, name: string): Address[] {
  const wanted = name.toLowerCase().replace(/\.$/, '')
  const found = text.split('\n').flatMap((line) => {
    const [address = '', ...names] = line.replace(/#.*/, '').trim().toLowerCase().split(/\s+/)
    const family = isIP(address)
    return family !== 0 && names.includes(wanted) ? [{ address, family }] : []
  })
  if (found.length > 0 || !/^(.+\.)?localhost$/.test(wanted)) return found
  return [{ address: '127.0.0.1', family: 4 }]
}

/** The names to ask for in turn, by `search` and `ndots` of resolv.conf(5). */
export function fullNames(name: string, resolvConf: string): string[] {
  if (name.endsWith('.')) return [name.slice(0, -1)]
  const lines = resolvConf.split('\n').map((line) => line.trim().split(/\s+/))
  const search = lines.findLast(([key]) => key === 'search' || key === 'domain')?.slice(1) ?? []
  const options = lines.filter(([key]) => key === 'options').flatMap(([, ...each]) => each)
  const ndots = Number(options.findLast((each) => each.startsWith('ndots:'))?.slice('ndots:'.length) ?? 1)
  const searched = search.filter((domain) => domain !== '.').map((domain) => `${name}.${domain.replace(/\.$/, '')}`)
  return name.split('.').length - 1 >= ndots ? [name, ...searched] : [...searched, name]
}
