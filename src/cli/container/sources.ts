/** The ways in which an empty volume gets its node: by `new`, or by `join` with a sibling's address or an invitation. */

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import type { History } from '../../base/model/history.ts'
import { PACKAGE_DIR } from '../../base/util/package.ts'
import { errorCodeOf, messageOf } from '../../base/util/thrown.ts'
import { saveDefaultName } from '../../config/names.ts'
import type { JoinOptions } from '../../node/index.ts'
import { addressesOf } from '../commands/join.ts'
import { CliError } from '../errors.ts'
import { toText } from '../named-file.ts'
import { findInvitation, networkIdIn } from '../operator/invitation-line.ts'
import { loadNode } from '../operator/node-api.ts'
import type { RecoveryOption } from '../operator/recovery-option.ts'
import { decideOnNeeds, type GrantOptions } from '../project/grants.ts'
import { createLogger } from '../terminal/log.ts'
import { printable, printNote } from '../terminal/output.ts'
import type { NodeKey } from './prepare.ts'
import { requireInterpreter } from './requirements.ts'

export interface SourceOptions extends GrantOptions, RecoveryOption {
  history?: History
}

export async function foundFrom(project: string, draft: string, options: SourceOptions): Promise<void> {
  const flags = [
    ...(options.grant ?? []).map((each) => `--grant=${each}`),
    ...(options.deny ?? []).map((each) => `--deny=${each}`),
    ...(options.history === undefined ? [] : [`--history=${options.history}`])
  ]
  const words = [join(PACKAGE_DIR, 'dist/cli/bin.cjs'), 'new', draft, `--binary=${project}`, ...flags]
  // Its output describes a key that the node does not keep.
  const child = spawn(process.execPath, words, { stdio: ['ignore', 'ignore', 'inherit'] })
  const [code] = await once(child, 'exit')
  if (code !== 0) throw new CliError(`no network was founded from ${project}: fix that, and start this container again`)
  await requireInterpreter(draft)
}

type Way = Pick<JoinOptions, 'address' | 'network' | 'invitation'>

/** Tries each way once. The error has a line for each. */
async function joinByAny(ways: Way[], dir: string, key: NodeKey, options: SourceOptions): Promise<void> {
  const { prepareJoin } = await loadNode()
  const failures = new Set<string>()
  for (const way of ways) {
    try {
      const { warnings } = await prepareJoin({
        ...way,
        dir,
        key,
        recoveries: options.recovery,
        history: options.history ?? 'full',
        takesPeersHistory: options.history === undefined,
        config: {},
        decide: (program) => decideOnNeeds(program, options),
        log: createLogger('error', process.stderr),
        signal: new AbortController().signal,
        onStep: (step) => printNote(printable(step))
      })
      await saveDefaultName(dir)
      for (const warning of warnings) printNote(`warning: ${printable(warning)}`)
      return
    } catch (error) {
      if (error instanceof CliError) throw error
      failures.add(messageOf(error))
    }
  }
  throw new Error([...failures].join('\n'))
}

export function joinSiblings(addresses: string[], dir: string, key: NodeKey, options: SourceOptions): Promise<void> {
  const ways = addresses.map((address): Way => ({ address, network: null }))
  return joinByAny(ways, dir, key, options)
}

/** The file is read anew for each try, so that a corrected Secret takes effect without a restart. */
export async function joinInvited(file: string, dir: string, key: NodeKey, options: SourceOptions): Promise<void> {
  const bytes = await readFile(file).catch((error: unknown) => {
    throw new Error(`${file} cannot be read (${errorCodeOf(error)}): it must hold a line from \`hp-p2p invite\``)
  })
  const invitation = findInvitation(toText(bytes, file))
  if (invitation === null)
    throw new Error(`${file} does not contain a complete invitation: copy the line from \`hp-p2p invite\` again`)
  const isOpen = invitation.expiresMs > Date.now()
  if (!isOpen && key.isUnused)
    throw new Error(`the invitation in ${file} has expired: \`hp-p2p invite\` makes a new one`)
  const known = { network: networkIdIn(invitation) }
  const addresses = await addressesOf(invitation)
  const invited = isOpen ? addresses.map((address) => ({ ...known, address, invitation })) : []
  // A node that the network knows needs only the id and the addresses of an invitation that it has used up.
  const returning = key.isUnused ? [] : addresses.map((address) => ({ ...known, address }))
  await joinByAny([...invited, ...returning], dir, key, options)
}
