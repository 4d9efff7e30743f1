import type { PortParts, PreparedPort } from './port.ts'

/**
 * Prepares the port for HotPocket 0.6 clients, if `hpport` is set. The import is dynamic, so that other nodes load
 * neither that protocol nor BSON.
 */
export async function prepareHpPort(parts: PortParts): Promise<PreparedPort | undefined> {
  const { hpPort } = parts.config.users
  return hpPort ? await (await import('./port.ts')).preparePort(hpPort, parts) : undefined
}
