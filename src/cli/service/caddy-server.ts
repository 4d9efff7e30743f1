/** What the operator's own settings of Caddy mean for a new site: how Caddy takes it up, and which ports it needs. */
import * as v from 'valibot'
import { tryPort } from '../../config/index.ts'
import { CliError } from '../errors.ts'
import type { Step } from './plan.ts'
import { runTool } from './tools.ts'
import { showUnit } from './units.ts'

export const CADDYFILE = '/etc/caddy/Caddyfile'
export const OTHER_PROXY =
  'leave out --domain, and let that server pass requests on: "Behind a proxy" in docs/operation.md has a sample for nginx'

/** The parts of Caddy's JSON form that matter here. */
const SETTINGS = v.object({
  admin: v.optional(v.object({ disabled: v.optional(v.boolean()) })),
  apps: v.optional(
    v.object({
      http: v.optional(
        v.object({
          http_port: v.optional(v.number()),
          https_port: v.optional(v.number()),
          servers: v.optional(v.record(v.string(), v.object({ listen: v.optional(v.array(v.string()), []) })))
        })
      )
    })
  )
})
export type CaddySettings = v.InferOutput<typeof SETTINGS>

export const isCaddyRunning = async (): Promise<boolean> => (await showUnit('caddy', 'ActiveState')) === 'active'

export const adaptCaddyfile = (): Promise<string> => runTool('caddy', 'adapt', '--config', CADDYFILE)

/** Returns null if the Caddyfile cannot be read here. It may still work with the environment of Caddy's unit. */
export function examineCaddy(): Promise<CaddySettings | null> {
  return adaptCaddyfile()
    .then((json) => v.parse(SETTINGS, JSON.parse(json)))
    .catch(() => null)
}

/** A reload goes through Caddy's admin API, which `admin off` closes. */
export function planReload(settings: CaddySettings | null): Step {
  const [says, verb] = settings?.admin?.disabled
    ? ['restart Caddy, which cannot reload with `admin off`', 'restart']
    : ['reload Caddy', 'reload-or-restart']
  return { says, run: () => runTool('systemctl', verb, 'caddy') }
}

/** Lists the ports that Caddy would newly open for a site. */
export function listNewPorts(settings: CaddySettings, isRunning: boolean): number[] {
  const { http_port: http = 80, https_port: https = 443, servers = {} } = settings.apps?.http ?? {}
  const addresses = isRunning ? Object.values(servers).flatMap(({ listen }) => listen) : []
  const isOpen = (port: number) => addresses.some((address) => address.endsWith(`:${port}`))
  // Any other server may be one for https, and Caddy then redirects from the port for http.
  const hasRedirects = addresses.some((address) => !address.endsWith(`:${http}`))
  return [...(isOpen(http) || hasRedirects ? [] : [http]), ...(isOpen(https) ? [] : [https])]
}

export async function requireWebPorts(caddyfile: string, settings: CaddySettings | null): Promise<void> {
  // With these options, Caddy can share the machine with another web server.
  if (settings === null || /^\s*(default_bind|auto_https)\s/m.test(caddyfile)) return
  for (const port of listNewPorts(settings, await isCaddyRunning())) {
    if ((await tryPort('0.0.0.0', port)) === 'EADDRINUSE')
      throw new CliError(`Caddy needs port ${port}, which another server is using. Stop that one, or ${OTHER_PROXY}`)
  }
}
