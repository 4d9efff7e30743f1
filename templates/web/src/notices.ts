/** An example of an application's own calls: editors post notices, which all members read. */
import { Refusal } from 'hp-p2p/contract'
import * as v from 'valibot'
import { call, text } from './calls.js'
import { authorize, memberById } from './members.js'

interface Notice {
  id: number
  title: string
  body: string
  author: string
  organization: string
  time: number
}

const SHOWN = 100
/** Keys are sorted as text, so this puts the newest notice first. */
const keyOf = (id: number) => `notice/${Number.MAX_SAFE_INTEGER - id}`

export const noticeCalls = {
  notices: call(v.undefined(), (_, ledger, { user }) => {
    authorize(ledger, user, 'viewer')
    const { entries } = ledger.state.range<Notice>({ prefix: 'notice/', limit: SHOWN })
    return entries.map(([, notice]) => ({ ...notice, name: memberById(ledger, notice.author)?.name ?? null }))
  }),

  post: call(v.object({ title: text(200), body: text(10_000) }), ({ title, body }, ledger, { user }) => {
    const { id: author, organization } = authorize(ledger, user, 'editor')
    const id = ledger.state.get<number>('last-notice', 0) + 1
    ledger.state.set('last-notice', id)
    ledger.state.set(keyOf(id), { id, title, body, author, organization, time: ledger.time } satisfies Notice)
    // The event makes every open page read again.
    ledger.emit('notices')
    return id
  }),

  withdraw: call(v.pipe(v.number(), v.safeInteger()), (id, ledger, { user }) => {
    const { organization } = authorize(ledger, user, 'editor')
    const notice = ledger.state.get<Notice>(keyOf(id))
    if (notice?.organization !== organization) throw new Refusal('Your organization has no such notice.')
    ledger.state.delete(keyOf(id))
    ledger.emit('notices')
  })
}
