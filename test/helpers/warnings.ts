import type { NodeStatus } from '../../src/operator/admin-api/index.ts'
import { toSentence } from '../../src/operator/diagnosis/check.ts'

/** A node's conditions, as the sentences that its log has. */
export const warningsOf = (status: Pick<NodeStatus, 'conditions'> | null | undefined): string[] =>
  status?.conditions?.map(toSentence) ?? []
