/** Names what only a validator's own directory has, and what its replacement therefore does not get from the network. */

import type { PublicKey } from '../base/model/index.ts'
import { messageOf } from '../base/util/thrown.ts'
import { listSome, PrivateFiles } from './backup/private-files.ts'
import { readBackupStatus } from './backup/record.ts'
import { describeLostGuests } from './guests.ts'
import type { NodeView } from './node-view.ts'

/** Of another validator, a node knows only the guests. */
export async function describeBelongings(node: NodeView, key: PublicKey): Promise<string[]> {
  const notes = describeLostGuests(node, key)
  if (key !== node.publicKey) return notes
  for (const { name, nodes } of node.integrations.list()) {
    const fate = nodes === undefined ? 'ends when this node stops' : 'loses its failover when this node stops'
    notes.push(`the integration ${name} ${fate}: move it first, with \`hp-p2p integration export\` and \`import\``)
  }
  try {
    const paths = (await PrivateFiles.list(node.config)).paths.filter((path) => !path.startsWith('cfg/integrations'))
    if (paths.length > 0)
      notes.push(`no other node gets the private files ${listSome(paths)}: copy those that it needs`)
  } catch (error) {
    notes.push(`no other node gets this node's private files, which cannot be listed: ${messageOf(error)}`)
  }
  const { last, failure } = readBackupStatus(node.config.dir)
  if (last !== null || failure !== null)
    notes.push('backups are made of this node: if they are scheduled, set them up at a remaining node too')
  return notes
}
