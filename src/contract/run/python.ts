/** The environment variables that make Python contracts deterministic. */

import type { ConsensusConfig } from '../../base/model/index.ts'
import { WIRE, wireOf } from '../../base/model/wire.ts'

/** Python's caches hold the times of their sources, so an import from the state would leave other files on every node. */
export const NO_PYTHON_CACHES = { PYTHONDONTWRITEBYTECODE: '1' }

/**
 * Returns the variables that keep Python deterministic. They can change what an execution leaves in the state, so they
 * apply only once every validator's release sets them.
 */
export function pythonVariables(config: ConsensusConfig | undefined): Record<string, string> {
  const isInForce = config !== undefined && wireOf(config) >= WIRE.pythonVariables
  return isInForce ? { ...NO_PYTHON_CACHES, PYTHONHASHSEED: '0' } : {}
}
