import { useEffect, useState } from 'preact/hooks'
import { type Lot, leastBidOf } from '../types.ts'
import { OrderForm, type Send } from './forms.tsx'

const PALETTES = [
  ['#f3d9b1', '#c2512f', '#27403c', '#e8a13a'],
  ['#cfe3dc', '#1f6f63', '#f4efe4', '#e07a4f'],
  ['#2d3a5a', '#f0b44c', '#e9e2d0', '#7fa6c9'],
  ['#f2d3cb', '#8c3b4f', '#f8f1e4', '#d9825b'],
  ['#dfe0b8', '#5b7040', '#f6f0dd', '#c9892f']
]
const SHAPES = [
  'M0 0h10A10 10 0 0 1 0 10z',
  'M0 5a5 5 0 0 1 10 0a5 5 0 0 1-10 0',
  'M0 0h10L0 10z',
  'M0 10a5 5 0 0 1 10 0z'
]

/** Tiles that follow from the title, in place of a photo. */
function Picture({ id, title }: Lot) {
  let seed = [...title].reduce((sum, letter) => (sum * 31 + letter.charCodeAt(0)) % 65_521, 1) + 1
  const draw = (count: number) => {
    seed = (seed * 48_271) % 2_147_483_647
    return seed % count
  }
  const [ground, ...colours] = PALETTES[id % PALETTES.length] as string[]
  const tiles = Array.from({ length: 16 }, (_, index) => {
    const place = `translate(${(index % 8) * 10} ${index < 8 ? 0 : 10}) rotate(${90 * draw(4)} 5 5)`
    return <path key={place} transform={place} d={SHAPES[draw(SHAPES.length)]} fill={colours[draw(colours.length)]} />
  })
  return (
    <svg viewBox="0 0 80 20" aria-hidden="true">
      <rect width="80" height="20" fill={ground} />
      {tiles}
    </svg>
  )
}

function Countdown({ closes, now }: { closes: number; now: () => number }) {
  const [time, setTime] = useState(now)
  useEffect(() => {
    const timer = setInterval(() => setTime(now()), 250)
    return () => clearInterval(timer)
  }, [now])
  const left = Math.ceil(closes - time)
  const minutes = Math.floor(left / 60)
  const words =
    minutes >= 60
      ? `${Math.floor(minutes / 60)} h ${minutes % 60} min`
      : `${minutes}:${String(left % 60).padStart(2, '0')}`
  return <span class={left <= 30 ? 'tag urgent' : 'tag'}>{left > 0 ? `${words} left` : 'Closing…'}</span>
}

interface LotProps {
  lot: Lot
  /** The user's name, after joining. */
  me: string | undefined
  now: () => number
  send: Send
}

function Standing({ lot: { bidder, bids, isClosed }, me }: Pick<LotProps, 'lot' | 'me'>) {
  if (bidder === null) return <p class="quiet">{isClosed ? 'Nobody bid' : 'No bids yet'}</p>
  const count = `${bids} ${bids === 1 ? 'bid' : 'bids'}`
  if (bidder === me)
    return (
      <p class="good">
        {isClosed ? 'You won' : 'You lead'} · {count}
      </p>
    )
  return (
    <p class="quiet">
      <bdi>{bidder}</bdi> {isClosed ? 'won' : 'leads'} · {count}
    </p>
  )
}

export function LotCard({ lot, me, now, send }: LotProps) {
  const least = leastBidOf(lot)
  return (
    <article class={lot.isClosed ? 'card lot closed' : 'card lot'} aria-label={lot.title}>
      <Picture {...lot} />
      <h3>
        <bdi>{lot.title}</bdi>
      </h3>
      <p class="quiet">from {lot.seller === me ? 'you' : <bdi>{lot.seller}</bdi>}</p>
      <p class="price">
        <span class="coins">{lot.price.toLocaleString('en')}</span>
        {lot.isClosed ? (
          <span class="tag">{lot.bidder === null ? 'Closed' : 'Sold'}</span>
        ) : (
          <Countdown closes={lot.closes} now={now} />
        )}
      </p>
      <Standing lot={lot} me={me} />
      {!lot.isClosed && me !== undefined && me !== lot.seller && (
        <OrderForm
          name="Bid"
          action="Bid"
          send={send}
          orderOf={(field) => ({ do: 'bid', lot: lot.id, coins: Number(field('coins')) })}
        >
          <input
            name="coins"
            type="number"
            aria-label="Your bid"
            min={least}
            placeholder={`${least} or more`}
            required
          />
        </OrderForm>
      )}
    </article>
  )
}
