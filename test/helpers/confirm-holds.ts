import type { RestoreReport } from '../../src/operator/backup/index.ts'
import { callJson } from './call-cli.ts'

/** Confirms the integrations that a restore holds, as an operator who has revoked none would. */
export async function confirmHolds({ dir, holds }: RestoreReport): Promise<void> {
  for (const name of holds.integrations) await callJson(['integration', 'edit', dir, name, '--confirm'])
}
