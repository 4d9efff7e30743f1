import type { PortParts, PreparedPort } from './port.js'

/** Only a node with `hpport` loads the protocol, and BSON with it. */
export async function prepareHpPort(parts: PortParts): Promise<PreparedPort | undefined> {
  const { hpPort } = parts.config.users
  return hpPort ? await (await import('./port.js')).preparePort(hpPort, parts) : undefined
}
