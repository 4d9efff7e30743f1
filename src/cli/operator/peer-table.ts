/** Formats the brief and the wide table of `hp-p2p peers`. */

import { APPROVAL_DIGITS_MIN } from '../../base/model/node-name.ts'
import { describeSpan } from '../../base/util/duration.ts'
import { formatBytes } from '../../base/util/format.ts'
import { shellWord } from '../../base/util/shell-word.ts'
import type { NodeNames } from '../../config/names.ts'
import { listClaims } from '../../operator/admin-api/claimed-names.ts'
import type { PeerRow } from '../../operator/admin-api/index.ts'
import { CLONE_ADVICE } from '../../operator/admin-api/membership.ts'
import { formatMs, formatTime, formatYesNo, printable } from '../terminal/output.ts'
import { type Column, formatTable } from '../terminal/table.ts'
import { terminalWidth, wrapText } from '../terminal/terminal.ts'

const WIDTH = 120

const text = (value: string | number | null): string => (value === null ? '-' : String(value))
export const shortKey = (key: string | null): string =>
  key === null ? '-' : `${key.slice(0, APPROVAL_DIGITS_MIN)}\u2026`

/** `host:port` of a multiaddr. */
export function shortAddress({ address }: Pick<PeerRow, 'address'>): string {
  const [, , host, , port] = address?.split('/') ?? []
  if (host === undefined || port === undefined) return text(address)
  return host.includes(':') ? `[${host}]:${port}` : `${host}:${port}`
}

/** A relayed address begins with the relay's host, which is not the peer's. */
const ownAddress = (peer: PeerRow): string => (peer.address?.includes('/p2p-circuit') ? '-' : shortAddress(peer))

/** Adds the claimed names, each with the start of its key. */
const withClaims = (peers: PeerRow[], given: NodeNames): NodeNames => ({
  ...listClaims(peers, given, (name, key) => `${name} (${shortKey(key)})`),
  ...given
})

/** The relay's own row has its key, so its name will do unless two peers claim that. */
function nameRelay(key: string, names: NodeNames): string {
  const [name = ''] = nameOf(key, names).split(' ')
  return Object.values(names).filter((each) => each.startsWith(`${name} `)).length > 1 ? shortKey(key) : name
}

function describeLink(peer: PeerRow, names: NodeNames): string {
  if (peer.bannedUntilMs !== null) return 'banned'
  if (!peer.connected) return 'none'
  const direct = peer.relayed === true ? 'relayed' : 'direct'
  const way = peer.relay === null ? direct : `through ${nameRelay(peer.relay, names)}`
  return peer.transport === null ? way : `${way}, ${peer.transport}`
}

function describeTrouble(peer: PeerRow, names: NodeNames): string | null {
  if (peer.bannedUntilMs !== null) return `until ${formatTime(peer.bannedUntilMs)}: ${peer.banReason ?? 'banned'}`
  if (peer.lastError !== null || peer.unreached.length === 0) return peer.lastError
  return `does not reach ${peer.unreached.map((key) => nameOf(key, names)).join(' ')}`
}

function nameOf(key: string | null, names: NodeNames): string {
  return names[key ?? ''] ?? shortKey(key)
}

function formatOffset(offsetMs: number | null): string {
  return offsetMs === null ? '-' : `${offsetMs > 0 ? '+' : ''}${offsetMs} ms`
}

const BRIEF = ['node', 'role', 'link', 'address', 'latency', 'ledger', 'synced']

/** @param address renders the column that takes the room left by the others */
function columnsOf(names: NodeNames, address: (peer: PeerRow) => string): Column<PeerRow>[] {
  return [
    { title: 'node', value: (peer) => nameOf(peer.publicKey, names) },
    { title: 'key', value: (peer) => text(peer.publicKey) },
    { title: 'peer id', value: (peer) => peer.peerId, spare: 3 },
    { title: 'role', value: (peer) => `${peer.role}${peer.offersRelay === true ? ', relay' : ''}`, wraps: true },
    { title: 'link', value: (peer) => describeLink(peer, names), wraps: true },
    { title: 'dir', value: (peer) => peer.direction?.replace('bound', '') ?? '-', spare: 4 },
    { title: 'address', value: address, short: ownAddress, wraps: true, spare: 9 },
    { title: 'latency', value: (peer) => formatMs(peer.latencyMs), right: true, spare: 10 },
    { title: 'clock', value: (peer) => formatOffset(peer.clockOffsetMs), right: true, spare: 8 },
    { title: 'ledger', value: (peer) => text(peer.seq), right: true },
    { title: 'synced', value: (peer) => formatYesNo(peer.synced) },
    { title: 'score', value: (peer) => String(Math.round(peer.score)), right: true, spare: 7 },
    { title: 'in', value: (peer) => formatBytes(peer.bytesIn), right: true, spare: 6 },
    { title: 'out', value: (peer) => formatBytes(peer.bytesOut), right: true, spare: 5 },
    { title: 'agent', value: (peer) => text(peer.agent), spare: 2 },
    { title: 'since', value: (peer) => formatTime(peer.connectedSinceMs), spare: 1 },
    { title: 'trouble', value: (peer) => text(describeTrouble(peer, names)), wraps: true }
  ]
}

/** Scripts take each line for a peer, and its second word for the key. So claimed names and explanations are left out. */
export function formatWidePeers(peers: PeerRow[], names: NodeNames): string {
  const columns = columnsOf(names, (peer) => text(peer.address))
  return formatTable(peers, columns)
}

/** Keys are whole and unwrapped, to be compared and copied. No command names them, because anybody can knock. */
export function formatWaiting(waiting: PeerRow[], dir: string): string {
  const columns: Column<PeerRow>[] = [
    { title: 'waits to be admitted', value: (peer) => text(peer.publicKey) },
    { title: 'calls itself', value: (peer) => peer.claimedName ?? '-' },
    { title: 'from', value: ownAddress },
    { title: 'for', value: ({ waitingSinceMs = 0 }) => describeSpan(Math.max(0, Date.now() - waitingSinceMs)) }
  ]
  const node = printable(shellWord(dir))
  return [
    formatTable(waiting, columns, null),
    ...waiting
      .filter(({ isDuplicate }) => isDuplicate)
      .map(({ publicKey }) => `Two nodes wait with the key ${text(publicKey)}. ${CLONE_ADVICE}.`),
    "Anybody can knock under any name, so get the key from the node's owner. Then, on a validator:",
    `  hp-p2p unl add ${node} KEY...   for validators`,
    `  hp-p2p peers admit ${node} KEY  for an observer`
  ].join('\n')
}

/** The lines that say why peers are not connected, for which the wide table has no column. */
export function explainMissing(peers: PeerRow[], names: NodeNames): string[] {
  const missing = peers.filter(({ diagnosis }) => diagnosis !== undefined)
  return missing.flatMap((peer) => explain(peer, withClaims(peers, names), terminalWidth() ?? WIDTH))
}

/** The peer's trouble. For one that is not connected, what was tried and the remedy follow, indented. */
function explain(peer: PeerRow, names: NodeNames, width: number): string[] {
  const { diagnosis } = peer
  // The lines on what was tried put libp2p's error into words.
  const isTried = peer.bannedUntilMs === null && diagnosis?.isDialError
  const trouble = (isTried ? null : describeTrouble(peer, names)) ?? (diagnosis === undefined ? null : 'not connected')
  if (trouble === null) return []
  const seen = peer.lastSeenMs ? `; last seen ${describeSpan(Date.now() - peer.lastSeenMs)} ago` : ''
  const tried = (diagnosis?.tried ?? []).map((dial) => {
    return `tried ${dial.address.includes('/p2p-circuit') ? 'the relay at ' : ''}${shortAddress(dial)}: ${dial.found}`
  })
  const details = diagnosis === undefined ? [] : [...new Set(tried.sort()), `-> ${diagnosis.remedy}`]
  return [
    ...wrapText(printable(`${nameOf(peer.publicKey, names)}: ${trouble}${seen}`), width, true),
    ...details.flatMap((detail) =>
      wrapText(printable(detail), width - 4, true).map((line, index) => `${index === 0 ? '  ' : '    '}${line}`)
    )
  ]
}

const longest = (lines: string[]): number => Math.max(...lines.map(({ length }) => length))

/** In a table with two lines for each peer, these columns go below the others. */
const STACKED: Record<string, string> = { node: 'address', role: 'link' }

function formatStacked(peers: PeerRow[], columns: Column<PeerRow>[]): string {
  const upper = columns.filter(({ title }) => !Object.values(STACKED).includes(title))
  const lower = upper.map((above) => columns.find(({ title }) => title === STACKED[above.title]))
  const rows = peers.flatMap((peer) => [
    upper.map((column) => column.value(peer)),
    lower.map((column) => `  ${column?.value(peer) ?? ''}`)
  ])
  const merged = upper.map(
    ({ title, right = false }, at): Column<string[]> => ({
      title: title in STACKED ? `${title}, ${STACKED[title]}` : title,
      right,
      value: (row) => row[at] ?? ''
    })
  )
  return formatTable(rows, merged, null)
}

/** Gives up the borders, and then the single line for each peer, before it drops a column. */
function fitTable(peers: PeerRow[], columns: Column<PeerRow>[], width: number): string {
  const layouts = [
    formatTable(peers, columns, Infinity),
    formatTable(peers, columns, null),
    formatStacked(peers, columns)
  ]
  return layouts.find((table) => longest(table.split('\n')) <= width) ?? formatTable(peers, columns, width)
}

/** What an operator looks at first, within 120 columns. Troubles are sentences, and follow below the table. */
export function formatPeers(peers: PeerRow[], given: NodeNames, terminal = terminalWidth()): string {
  const names = withClaims(peers, given)
  const width = Math.min(terminal ?? WIDTH, WIDTH)
  const brief = (address: (peer: PeerRow) => string) =>
    columnsOf(names, address).filter(({ title }) => BRIEF.includes(title))
  // A terminal's table wraps its cells. In a pipe each peer keeps one line, and a long address loses its end.
  const others =
    longest(
      formatTable(
        peers,
        brief(() => ''),
        null
      ).split('\n')
    ) - 'address'.length
  const cut = (address: string) =>
    address.length > width - others ? `${address.slice(0, Math.max(0, width - others - 1))}\u2026` : address
  const table =
    terminal === null
      ? formatTable(
          peers,
          brief((peer) => cut(printable(ownAddress(peer)))),
          null
        )
      : fitTable(peers, brief(ownAddress), width)
  const troubles = peers.flatMap((peer) => explain(peer, names, width))
  return [table, ...(troubles.length === 0 ? [] : ['', ...troubles])].join('\n')
}
