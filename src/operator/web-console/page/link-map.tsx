/** The diagram of this node's peer connections in the console's Network view. */
import type { Snapshot } from '../types.ts'
import { describeLink, namerOf, statusOf } from './members.ts'

const RADIUS = 100
/** So many labels of this length fit side by side. */
const LABELS = { count: 8, length: 12 }
const DRAWN_MAX = 64
const CENTRE = { x: 0, y: 0 }

function shorten(label: string): string {
  const name = label.replace(/ \(\w+\)$/, '')
  return name.length > LABELS.length ? `${name.slice(0, LABELS.length - 1)}…` : name
}

/** Draws this node with its peers around it. A relayed link starts at its relay. */
export function LinkMap(snapshot: Snapshot) {
  const { members } = snapshot.overview
  const nameOf = namerOf(snapshot.details)
  const peers = members.filter(({ isSelf }) => !isSelf).slice(0, DRAWN_MAX)
  const isLabelled = peers.length <= LABELS.count
  const placeOf = (key: string | null) => {
    const index = peers.findIndex(({ publicKey }) => publicKey === key)
    const angle = (2 * Math.PI * (index + 0.5)) / Math.max(2, peers.length)
    return index < 0 ? CENTRE : { x: 1.25 * RADIUS * Math.sin(angle), y: -RADIUS * Math.cos(angle) }
  }
  return (
    <svg class="map" viewBox="-170 -145 340 290" role="img" aria-label="The links of this node">
      {peers
        .filter(({ connected }) => connected)
        .map(({ publicKey, relayed, relay }) => {
          const from = placeOf(relayed ? relay : null)
          const to = placeOf(publicKey)
          // The bend keeps a relayed link from hiding behind direct links.
          const bend = relayed
            ? `Q${(from.x + to.x) / 2 + (to.y - from.y) / 4} ${(from.y + to.y) / 2 - (to.x - from.x) / 4} `
            : 'L'
          return (
            <path
              key={publicKey}
              class={relayed ? 'relayed' : 'direct'}
              d={`M${from.x} ${from.y}${bend}${to.x} ${to.y}`}
            />
          )
        })}
      {[...peers, ...members.filter(({ isSelf }) => isSelf)].map((member) => {
        const { publicKey, isSelf } = member
        const { x, y } = placeOf(publicKey)
        const { tone, word } = statusOf(member, snapshot)
        const peerRadius = isLabelled ? 9 : 4
        // A name that is cut, or that a peer only claims, gets the start of the key below it.
        const name = isSelf ? 'this node' : nameOf(publicKey)
        const lines = name.length <= LABELS.length ? [name] : [shorten(name), publicKey.slice(0, 8)]
        const labelY = isSelf ? -23 : y < -1 ? -4 - 13 * lines.length : 27
        return (
          <g key={publicKey} class={isSelf ? 'self' : tone} transform={`translate(${x} ${y})`}>
            <title>{`${nameOf(publicKey)}: ${word}; link: ${describeLink(member, nameOf)}`}</title>
            <circle r={isSelf ? 13 : peerRadius} />
            {/* No link runs straight up, so this node's label stands above it. */}
            {isLabelled &&
              lines.map((line, index) => (
                <text key={index} y={labelY + 13 * index}>
                  {line}
                </text>
              ))}
          </g>
        )
      })}
    </svg>
  )
}
