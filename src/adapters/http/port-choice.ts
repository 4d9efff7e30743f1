/**
 * Chooses the port that users reach, where a server opens several and the option `port` names none. The others may be
 * private, so a wrong choice is worse than none.
 *
 * A deploy may have added a port, and is refused unless the choice is beyond doubt. If it replaces only the adapter, the
 * rule `lowest` keeps the port that users have had. If its command names a new port, that may be the private one, so the
 * rule `only` lets the server have no second port.
 */

/** The server may read this port, so it is the same on all nodes. */
export const PORT = 8000
/** Linux gives a socket that asks for any port one from here on. It differs between nodes, so users cannot be meant. */
const FIRST_EPHEMERAL = 32_768

export const PORT_RULES = ['lowest', 'only'] as const
export type PortRule = (typeof PORT_RULES)[number]

/** Returns the ports that end a word of the server's command. */
export const findNamedPorts = (words: readonly string[]): number[] =>
  words.flatMap((word) => /(?:^|[:=]|^-p)(\d{2,5})\/?$/.exec(word)?.[1] ?? []).map(Number)

export interface Listening {
  /** The server's ports, ascending. */
  ports: number[]
  /** The ports in the order in which they were opened. Only Node.js and Python tell. */
  opened: number[]
  /** `PORT`, and the ports that the command names. */
  named: number[]
}

const listFixed = ({ ports, named }: Listening): number[] =>
  ports.filter((port) => named.includes(port) || (port > 0 && port < FIRST_EPHEMERAL))

/**
 * Returns the port, or why there is none, in words that are the same on all nodes.
 *
 * @param isDeploy users have reached an earlier program
 */
export function choosePort(listening: Listening, rule: PortRule | undefined, isDeploy: boolean): number | string {
  const { ports, opened } = listening
  const named = listening.named.find((port) => ports.includes(port))
  const fixed = listFixed(listening)
  const candidates = fixed.length > 0 ? fixed : ports
  const lowest = candidates[0] as number
  if (rule === 'lowest') return named ?? lowest
  const first = opened.find((port) => candidates.includes(port))
  if (candidates.length === 1) return lowest
  if (rule !== 'only') {
    if (named !== undefined && (!isDeploy || (first ?? named) === named)) return named
    if (!isDeploy && (first ?? lowest) === lowest) return lowest
  }
  return describeDoubt(fixed)
}

/**
 * Returns why a port that was chosen at the server's start is in doubt, now that further ones are open. The choice must
 * not depend on how soon a port opens.
 */
export function doubtPort(chosen: number, listening: Listening, rule: PortRule | undefined): string | null {
  if (!listening.ports.includes(chosen) || choosePort(listening, rule, false) === chosen) return null
  return describeDoubt(listFixed(listening))
}

function describeDoubt(fixed: number[]): string {
  const found = fixed.length > 0 ? `the ports ${fixed.join(', ')}` : 'several ports'
  return `the server listens on ${found}, and only one is for users: name it as "port" in "adapteroptions" of contract.json`
}
