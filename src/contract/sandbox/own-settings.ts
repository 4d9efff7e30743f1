/** The synthetic user, host name and files of /etc that every sandbox has in place of the machine's. */

/** The user and group of every contract in a sandbox. */
export const CONTRACT_ID = 1000
/** Its user name, and the name of its host. */
export const CONTRACT_NAME = 'contract'

/**
 * The files of /etc that the sandbox has of its own, by path. Libraries look up their user, their home and `localhost`.
 * The answers are the same on every node, and tell nothing of the machine. The home is /tmp, because caches must not outlast
 * an execution.
 */
export function ownSettings(network: 'none' | 'host'): Record<string, string> {
  const user = `${CONTRACT_NAME}:x:${CONTRACT_ID}`
  // The files of all other users appear as nobody's.
  return {
    '/etc/passwd': `${user}:${CONTRACT_ID}::/tmp:/bin/sh\nnobody:x:65534:65534::/nonexistent:/bin/false\n`,
    '/etc/group': `${user}:\nnogroup:x:65534:\n`,
    ...(network === 'none' && { '/etc/hosts': `127.0.0.1 localhost ${CONTRACT_NAME}\n` })
  }
}
