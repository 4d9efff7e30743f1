import type { ConfigApproval } from './config.ts'

/** Names the setting or key that an approval concerns. A validator has at most one approval for each target. */
export function targetOfApproval(approval: ConfigApproval): string {
  if (approval.kind === 'program' || approval.kind === 'wire') return approval.kind
  return approval.kind === 'set' ? approval.name : approval.key
}
