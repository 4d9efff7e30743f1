/**
 * Approves an invitation on running validators, for `invite` and `unl add`. The approval names the invitation's
 * one-time key. Its "holder" is the node that has joined with that key.
 */
import { setTimeout as delay } from 'node:timers/promises'
import { createKeyPair } from '../../base/crypto/index.ts'
import type { PublicKey } from '../../base/model/index.ts'
import { adminPost, adminRequest, type InvitationRequest } from '../../operator/admin-api/index.ts'
import { CliError, usageError } from '../errors.ts'
import { requireContractDir } from '../options.ts'
import { formatTime, printLine, printValue } from '../terminal/output.ts'
import { type ApprovalOptions, describeSupport, waitMsOf } from './approvals.ts'
import { type Invitation, networkIdIn } from './invitation-line.ts'

const POLL_MS = 500

/**
 * Gives the consent of the validators in `dirs` to an invitation. Returns the node that has used it, or null.
 *
 * @param admits makes the first of them the host of that node
 */
export async function approveOn(
  dirs: string[],
  invitation: Invitation,
  admits?: InvitationRequest['admits']
): Promise<PublicKey | null> {
  const { networkId, seed, expiresMs } = invitation
  let holder: PublicKey | null = null
  for (const dir of dirs) {
    await requireContractDir(dir)
    if ((await adminRequest(dir, '/v1/id')).networkId !== networkId)
      throw new CliError(`the invitation is for network ${networkIdIn(invitation)}, and ${dir} belongs to another`)
    const request = { key: createKeyPair(seed).publicKey, expiresMs, ...(dir === dirs[0] && { admits }) }
    const answer = await adminPost(dir, '/v1/invitations', request)
    holder ??= answer.holder
  }
  return holder
}

/** This is `unl add` for an invitation. */
export async function addInvited(dirs: string[], invitation: Invitation, options: ApprovalOptions): Promise<void> {
  if (invitation.isForObserver)
    throw usageError('this invitation is for an observer, and needs no approval. To make it a validator, name its key')
  const endMs = Date.now() + waitMsOf(options)
  let holder = await approveOn(dirs, invitation)
  if (!options.json)
    printLine(
      `approved until ${formatTime(invitation.expiresMs)}: the approval counts once the invited node has caught up`
    )
  let obstacle = await checkAdmitted(dirs, holder)
  while (obstacle !== null && Date.now() < endMs) {
    await delay(POLL_MS)
    holder ??= await approveOn(dirs, invitation)
    obstacle = await checkAdmitted(dirs, holder)
  }
  if (options.json) printValue({ holder, inForce: obstacle === null, expiresMs: invitation.expiresMs })
  else if (obstacle === null) printLine(`add validator ${holder}: in force`)
  if (obstacle !== null && options.wait !== undefined)
    throw new CliError(`not in force after ${waitMsOf(options) / 1000} s: ${obstacle}; the approval stays`)
}

/** Says why the holder is not yet a validator on all these nodes, or returns null if it is. */
async function checkAdmitted(dirs: string[], holder: PublicKey | null): Promise<string | null> {
  if (holder === null) return 'no node has joined with the invitation and caught up'
  for (const dir of dirs) {
    const { agreed, pending } = await adminRequest(dir, '/v1/config')
    if (agreed.unl.includes(holder)) continue
    const change = pending.find(({ wish: approval }) => approval.kind === 'add-validator' && approval.key === holder)
    return change === undefined ? `the invited node ${holder} is not running, or not in sync` : describeSupport(change)
  }
  return null
}
