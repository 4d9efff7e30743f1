/**
 * Puts Caddy before a node, for https under a domain. Each node's site is a file of its own. The operator's Caddyfile
 * only gains a line that imports those files.
 */
import { appendFile, readFile, rm, truncate } from 'node:fs/promises'
import { isIP } from 'node:net'
import { domainToASCII } from 'node:url'
import { ifThere, makeDirs } from '../../base/util/files.ts'
import { PROXIED_HOST } from '../../base/util/own-service.ts'
import { messageOf } from '../../base/util/thrown.ts'
import type { NodeConfig } from '../../config/index.ts'
import { SERVICE_HEADER } from '../../users/http/misdirected.ts'
import { CliError, usageError } from '../errors.ts'
import {
  adaptCaddyfile,
  CADDYFILE,
  examineCaddy,
  isCaddyRunning,
  OTHER_PROXY,
  planReload,
  requireWebPorts
} from './caddy-server.ts'
import { examineFile, readOwnFile, writeOwnFile } from './own-files.ts'
import type { Service } from './places.ts'
import type { Step } from './plan.ts'
import { runTool } from './tools.ts'

const SITES = '/etc/caddy/hp-p2p'
/** A pattern may match nothing, so the line can stay after the last site is gone. */
const IMPORT = `import ${SITES}/*.caddy`

export type Listener = Pick<NodeConfig['users'], 'port' | 'tls'>

export const sitePathOf = ({ name }: Service): string => `${SITES}/${name}.caddy`

/** Takes a name as people type or paste it, and returns it in the form of the DNS. */
export function readDomain(given: string): string {
  const bare = given.trim().replace(/^https:\/\/|\.?\/?$/gi, '')
  const domain = /[\s/?#\\%]/.test(bare) ? '' : domainToASCII(bare)
  const labels = domain.split('.')
  const isName = labels.length > 1 && labels.every((label) => /^(?!-)[a-z0-9-]{1,63}(?<!-)$/.test(label))
  if (isName && domain.length <= 253 && isIP(domain) === 0) return domain
  throw usageError('--domain takes one name such as north.orders.example, without a port or a path')
}

/** Returns the domain of an earlier installation, unless the operator has taken its site over. */
export async function findDomain(service: Service): Promise<string | null> {
  const site = await examineFile(sitePathOf(service))
  return site.kind === 'own' ? site.text.slice(0, site.text.indexOf(' ')) : null
}

export function formatSite(domain: string, serviceName: string, { port, tls }: Listener): string {
  if (port === null) throw new CliError(`${domain} needs a port for users: set "pubport" in hp.cfg`)
  if (tls !== null)
    throw new CliError(`Caddy gets the certificate of ${domain}: take "pubcert" and "pubkeyfile" out of hp.cfg`)
  return `${domain} {\n\treverse_proxy ${PROXIED_HOST}:${port} {\n\t\theader_up ${SERVICE_HEADER} ${serviceName}\n\t}\n}\n`
}

export async function planSite(service: Service, domain: string, listener: Listener): Promise<Step> {
  const path = sitePathOf(service)
  const site = formatSite(domain, service.name, listener)
  const before = await readOwnFile(path, 'delete it, or keep it and leave out --domain')
  const caddyfile = await ifThere(readFile(CADDYFILE, 'utf8'))
  if (caddyfile === null) throw new CliError(`${CADDYFILE} is missing: install Caddy from your system's packages`)
  const isImported = caddyfile.split('\n').some((line) => line.replace(/#.*/, '').trim() === IMPORT)
  const settings = await examineCaddy()
  if (before === null) await requireWebPorts(caddyfile, settings)
  const reload = planReload(settings)
  const run = async () => {
    const { length } = await readFile(CADDYFILE)
    const wasRunning = await isCaddyRunning()
    await makeDirs(SITES)
    try {
      await writeOwnFile(path, site)
      if (!isImported) await appendFile(CADDYFILE, `\n${IMPORT}\n`, { flush: true })
      // A restart with a wrong file would stop Caddy.
      if (settings !== null) await adaptCaddyfile()
      await reload.run()
    } catch (error) {
      // systemctl does not say what is wrong with a file.
      const cause = await adaptCaddyfile().then(() => messageOf(error), messageOf)
      // A refused site would take the machine's other sites down at Caddy's next start.
      await (before === null ? rm(path, { force: true }) : writeOwnFile(path, before))
      if (!isImported) await truncate(CADDYFILE, length)
      if (wasRunning && !(await isCaddyRunning())) await runTool('systemctl', 'start', 'caddy').catch(() => {})
      throw new CliError(
        `the node runs, but Caddy refuses ${domain}, and keeps its former settings. Check that ${CADDYFILE} has no site of that name, and repeat this command. If another server has the port 80 or 443, ${OTHER_PROXY} (${cause})`
      )
    }
    await runTool('systemctl', 'enable', 'caddy')
  }
  const addition = isImported ? '' : `, add a line to ${CADDYFILE} that imports it`
  return { says: `serve https://${domain}: write ${path}${addition}, and ${reload.says}`, run }
}
