/** Keeps a deploy from moving a server's users to another port, by a new adapter or by a port that its command adds. */
import { findNamedPorts } from '../../../adapters/http/port-choice.js'
import { OPTIONS } from '../../../adapters/options.js'
import type { Rule } from './rule.js'

export const inheritPort: Rule = (now, { old, release, hasSameAdapter, hasSameFiles }) => {
  if (now.name !== 'http') return {}
  if (old?.name !== 'http' || now.options.port !== undefined) return { options: { portrule: undefined } }
  const known = findNamedPorts(old.words)
  if (findNamedPorts(now.words).some((port) => !known.includes(port))) return { options: { portrule: 'only' } }
  const needsRule = hasSameFiles && `${old.words}` === `${now.words}` && old.options.port === undefined
  const ofAdapter = release < OPTIONS.portrule.changed.release ? 'first' : 'lowest'
  const portrule = old.options.portrule ?? (hasSameAdapter ? undefined : ofAdapter)
  return { options: { portrule: needsRule ? portrule : undefined } }
}
