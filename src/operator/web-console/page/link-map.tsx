/** The diagram of this node's peer connections in the console's Network view. */
import type { Member } from '../types.js'
import { describeLink, type NameOf, statusOf } from './members.js'

const RADIUS = 100
const LABELLED_MAX = 12
const DRAWN_MAX = 64
const CENTRE = { x: 0, y: 0 }

/** Draws this node with its peers around it. A relayed link starts at its relay. */
export function LinkMap({ members, isHalted, nameOf }: { members: Member[]; isHalted: boolean; nameOf: NameOf }) {
  const peers = members.filter(({ isSelf }) => !isSelf).slice(0, DRAWN_MAX)
  const isLabelled = peers.length <= LABELLED_MAX
  const placeOf = (key: string | null) => {
    const index = peers.findIndex(({ publicKey }) => publicKey === key)
    const angle = (2 * Math.PI * (index + 0.5)) / Math.max(2, peers.length)
    return index < 0 ? CENTRE : { x: 1.25 * RADIUS * Math.sin(angle), y: -RADIUS * Math.cos(angle) }
  }
  return (
    <svg class="map" viewBox="-165 -135 330 270" role="img" aria-label="The links of this node">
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
        const { tone, word } = statusOf(member, isHalted)
        const peerRadius = isLabelled ? 9 : 4
        const peerLabelY = y < -1 ? -17 : 27
        return (
          <g key={publicKey} class={isSelf ? 'self' : tone} transform={`translate(${x} ${y})`}>
            <title>{`${nameOf(publicKey)}: ${word}; link: ${describeLink(member, nameOf)}`}</title>
            <circle r={isSelf ? 13 : peerRadius} />
            {/* No link runs straight up, so this node's label stands above it. */}
            {isLabelled && <text y={isSelf ? -23 : peerLabelY}>{isSelf ? 'this node' : nameOf(publicKey)}</text>}
          </g>
        )
      })}
    </svg>
  )
}
