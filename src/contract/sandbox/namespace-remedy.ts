/** What an operator must do on this machine, after the system has refused bubblewrap its namespaces. */

import { existsSync, readFileSync } from 'node:fs'
import { orElse } from '../../base/util/thrown.ts'

/** What the machine shows of the causes. A setting that it lacks is null. */
export interface NamespaceFacts {
  isContainer: boolean
  sysctl(name: string): string | null
}

/** Ubuntu 24.04 lets a program make user namespaces only if an AppArmor profile allows it. */
const APPARMOR =
  "run `echo 'abi <abi/4.0>, profile bwrap /usr/bin/bwrap flags=(unconfined) { userns, }' | sudo tee /etc/apparmor.d/bwrap && sudo apparmor_parser -r /etc/apparmor.d/bwrap`"
const DEBIAN = 'run `sudo sysctl kernel.unprivileged_userns_clone=1`'
const CONTAINER =
  'give the container the options under "The sandbox" in docs/reference/containers.md (Docker: `--security-opt seccomp=unconfined --security-opt apparmor=unconfined --security-opt systempaths=unconfined`)'

/** The settings that forbid user namespaces, each with the value that does so. */
const BARRIERS: [name: string, value: string, remedy: string][] = [
  ['kernel.apparmor_restrict_unprivileged_userns', '1', APPARMOR],
  ['kernel.unprivileged_userns_clone', '0', DEBIAN],
  ['user.max_user_namespaces', '0', 'run `sudo sysctl user.max_user_namespaces=15000`']
]

function readMachine(): NamespaceFacts {
  return {
    isContainer: ['/.dockerenv', '/run/.containerenv'].some(existsSync) || 'KUBERNETES_SERVICE_HOST' in process.env,
    sysctl: (name) => orElse(() => readFileSync(`/proc/sys/${name.replace('.', '/')}`, 'utf8').trim(), null)
  }
}

/** Names the remedies for the causes that this machine shows, or else the usual ones. */
export function adviseOnNamespaces({ isContainer, sysctl }: NamespaceFacts = readMachine()): string {
  const remedies = BARRIERS.filter(([name, value]) => sysctl(name) === value).map(([, , remedy]) => remedy)
  const ofHost = remedies.join(', and ')
  if (isContainer) return `allow user namespaces: ${CONTAINER}${ofHost && `, and on its host ${ofHost}`}`
  if (ofHost !== '') return `allow user namespaces: ${ofHost}`
  return `allow user namespaces (on Ubuntu 24.04, ${APPARMOR}; on Debian, ${DEBIAN}; in a container, ${CONTAINER})`
}
