import type { Activity } from '../types.ts'
import { type List, ListEnd } from './lists.tsx'

/** Preact sets all values as text. `bdi` keeps a right-to-left name from turning the sentence around. */
export function Sentence({ kind, who, whom, coins, text }: Activity) {
  const name = (given: string | null) => <bdi class="name">{given}</bdi>
  const amount = <span class="coins">{coins?.toLocaleString('en')}</span>
  const quoted = (
    <>
      “<bdi>{text}</bdi>”
    </>
  )
  if (kind === 'joined') return <>{name(who)} joined</>
  if (kind === 'invited' || kind === 'linked' || kind === 'revoked')
    return (
      <>
        {name(who)} {kind} a device
      </>
    )
  if (kind === 'paid')
    return (
      <>
        {name(who)} paid {name(whom)} {amount} {text !== '' && quoted}
      </>
    )
  if (kind === 'offered')
    return (
      <>
        {name(who)} offered {quoted}
      </>
    )
  if (kind === 'bid')
    return (
      <>
        {name(who)} bid {amount} on {quoted}
      </>
    )
  if (kind === 'won')
    return (
      <>
        {name(who)} won {quoted} for {amount}
      </>
    )
  return (
    <>
      {name(who)} found no buyer for {quoted}
    </>
  )
}

export function Feed({ activity }: { activity: List<Activity> }) {
  return (
    <section class="card" aria-label="Activity">
      <h2>Activity</h2>
      {activity.rows?.length === 0 && <p class="quiet">Nothing has happened yet.</p>}
      <ol class="rows">
        {activity.rows?.map((each) => (
          <li key={each.id}>
            <span>
              <Sentence {...each} />
            </span>
            <time class="quiet">{new Date(each.time * 1000).toLocaleTimeString([], { timeStyle: 'short' })}</time>
          </li>
        ))}
      </ol>
      <ListEnd {...activity} />
    </section>
  )
}
