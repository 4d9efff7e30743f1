/** Compares a node's ports with those of the machine's other services, which need not be running now. */

import { asUser } from '../../base/system/credentials.ts'
import { messageOf } from '../../base/util/thrown.ts'
import { listPorts, loadConfig, type NodeConfig } from '../../config/index.ts'
import { CliError } from '../errors.ts'
import { printable, printNote } from '../terminal/output.ts'
import { listServiceDirs, NODES, type Service } from './places.ts'
import { findOwner } from './tools.ts'

const overlaps = (host: string, other: string): boolean =>
  host === other || [host, other].includes('::') || ([host, other].includes('0.0.0.0') && !(host + other).includes(':'))

/** Lists the ports of `config` that `other` has too, each with its key of hp.cfg. */
export function findSharedPorts(config: NodeConfig, other: NodeConfig): string[] {
  return listPorts(config)
    .filter(({ host, port }) => listPorts(other).some((each) => each.port === port && overlaps(host, each.host)))
    .map(({ key, port }) => `"${key}": ${port}`)
}

export async function refuseSharedPorts(config: NodeConfig, service: Service): Promise<void> {
  for (const dir of listServiceDirs().filter((each) => each !== service.dir)) {
    const load = async () =>
      asUser(await findOwner(NODES), () => loadConfig(dir, { checkFiles: false, needsKey: false }))
    // A service that cannot start anyway must not hold up the update of another.
    const other = await load().catch((error: unknown) =>
      printNote(printable(`note: the ports of ${dir} cannot be compared: ${messageOf(error)}`))
    )
    const shared = other ? findSharedPorts(config, other) : []
    if (shared.length > 0)
      throw new CliError(
        `the service in ${dir} has the same ports, so only one of the two could run: change ${shared.join(' and ')} in ${config.dir}/cfg/hp.cfg, or remove that service`
      )
  }
}
