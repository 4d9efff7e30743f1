/** `hp-p2p id`, `status` and `health` print a node's identity, its status, and the result of its health probes. */

import type { Command } from 'commander'
import { bareIdOf } from '../../base/model/network-id.ts'
import { loadConfig } from '../../config/index.ts'
import { adminRequest } from '../../operator/admin-api/index.ts'
import { identify } from '../operator/identity.ts'
import { chooseAddressToShare } from '../operator/invitation-addresses.ts'
import { explainAbsence } from '../operator/last-failure.ts'
import { findNetworkId } from '../operator/network-id.ts'
import { orOffline } from '../operator/node-api.ts'
import { loadNames, loadPeers } from '../operator/node-names.ts'
import { formatStatus } from '../operator/status-text.ts'
import { type JsonOption, requireContractDir } from '../options.ts'
import { printFields, printLine, printNote, printValue } from '../terminal/output.ts'

async function runId(dir: string, options: JsonOption): Promise<void> {
  await requireContractDir(dir)
  const ask = () => adminRequest(dir, '/v1/id')
  const id = await orOffline(ask, async () => {
    const config = await loadConfig(dir, { checkFiles: false, needsKey: false })
    const fullNetworkId = await findNetworkId(config)
    return { ...identify(config), networkId: bareIdOf(fullNetworkId), fullNetworkId }
  })
  const status = await adminRequest(dir, '/v1/status').catch(() => ({ addresses: id.multiaddrs }))
  const { address: share, note } = chooseAddressToShare(status)
  const multiaddrs = [...new Set([...(share === undefined ? [] : [share]), ...id.multiaddrs])]
  if (options.json) return printValue({ ...id, share: share ?? null })
  printFields([
    ['public key', id.publicKey],
    ['peer id', id.peerId],
    ['share', share ?? '-'],
    ['multiaddrs', multiaddrs],
    ['network id', id.fullNetworkId],
    ['contract id', id.contractId]
  ])
  if (note !== undefined) printNote(note)
}

async function runStatus(dir: string, options: JsonOption): Promise<void> {
  await requireContractDir(dir)
  const status = await adminRequest(dir, '/v1/status').catch((error: unknown) => explainAbsence(dir, error))
  if (options.json) return printValue(status)
  printLine(formatStatus(status, await loadNames(dir), dir, await loadPeers(dir)))
}

async function runHealth(dir: string, { ready }: { ready?: boolean }): Promise<void> {
  await requireContractDir(dir)
  const path = ready ? '/readyz' : '/healthz'
  const health = await adminRequest(dir, path)
  printLine(health.status)
}

export function addShowCommands(program: Command): void {
  program
    .command('id <dir>')
    .description('Show the public key, peer id, multiaddrs and network id; works without a running node.')
    .option('--json', 'print JSON')
    .addHelpText('after', '\nExample:\n  hp-p2p id ./node1')
    .action(runId)
  program
    .command('status <dir>')
    .description(
      'Show whether a node is healthy, what is wrong and how to fix it, and its last ledger, quorum and users.'
    )
    .option('--json', 'print JSON')
    .addHelpText('after', '\nExample:\n  hp-p2p status ./node1 --json')
    .action(runStatus)
  program
    .command('health <dir>')
    .description('Succeed if the node answers, as /healthz does; for containers and scripts.')
    .option('--ready', 'succeed only if it is synced and can serve users, as /readyz does')
    .addHelpText('after', '\nExample:\n  hp-p2p health ./node1 --ready')
    .action(runHealth)
}
