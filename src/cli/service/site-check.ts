/** The line of `doctor` that says whether a service's domain leads to its node. */

import { messageOf } from '../../base/util/thrown.ts'
import { loadConfig } from '../../config/index.ts'
import type { DoctorCheck } from '../../operator/admin-api/index.ts'
import { check, raise } from '../../operator/diagnosis/check.ts'
import { formatSite, type Listener, sitePathOf } from './caddy.ts'
import { examineFile } from './own-files.ts'
import { isServiceDir, type Service, serviceOf } from './places.ts'

const findUpstream = (site: string): string | undefined => /reverse_proxy (\S+)/.exec(site)?.[1]

/** Compares a site with the one that `service install` would write now. */
export function compareSite(site: string, { name, dir }: Service, users: Listener): DoctorCheck {
  const domain = site.slice(0, site.indexOf(' '))
  const leads = `Caddy sends https://${domain} to ${findUpstream(site)}`
  const advice = `run \`sudo hp-p2p service install ${dir}\``
  try {
    const wanted = formatSite(domain, name, users)
    if (site === wanted) return check('domain', 'ok', leads)
    if (findUpstream(site) !== findUpstream(wanted))
      return raise('domain-misrouted', `${leads}, but hp.cfg names ${findUpstream(wanted)}`, advice)
    return check('domain', 'note', `${leads}, by the site of another release`, advice)
  } catch (error) {
    return raise('domain-misrouted', `${leads}, where the node does not serve it`, messageOf(error))
  }
}

export async function examineSite(dir: string): Promise<DoctorCheck[]> {
  if (!isServiceDir(dir)) return []
  try {
    const service = serviceOf(dir)
    const site = await examineFile(sitePathOf(service))
    if (site.kind !== 'own') return []
    return [compareSite(site.text, service, (await loadConfig(dir, { checkFiles: false, needsKey: false })).users)]
  } catch (error) {
    return [check('domain', 'note', `not checked: ${messageOf(error)}`)]
  }
}
