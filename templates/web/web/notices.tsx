/** An example of an application's own page. */
import { hasRole } from '../src/roles.ts'
import { api } from './actions.ts'
import type { PageProps } from './app.tsx'
import { useList } from './live.ts'
import { Day, Form, More, Problem } from './parts.tsx'

export function Notices({ me }: PageProps) {
  // A notice shows its author's name, which can change without the notice.
  const { rows: notices, showMore, problem } = useList('notices', { rereadOn: ['names'] })
  const isEditor = hasRole(me, 'editor')
  return (
    <>
      <Problem>{problem}</Problem>
      {isEditor && (
        <article>
          <Form
            button="Post"
            action={({ title }) => `Post "${title}"`}
            run={({ title = '', body = '' }) => api.request('post', { title, body })}
          >
            <label>
              Title <input name="title" maxLength={200} autoComplete="off" required />
            </label>
            <label>
              Text <textarea name="body" maxLength={10_000} required />
            </label>
          </Form>
        </article>
      )}
      {notices?.length === 0 && <p>There are no notices yet.</p>}
      {notices?.map(({ id, title, body, name, organization, time }) => (
        <article key={id} aria-label={title}>
          <hgroup>
            <h2>{title}</h2>
            <p>
              <bdi>{name ?? 'A former member'}</bdi>, <bdi>{organization}</bdi> · <Day time={time} />
            </p>
          </hgroup>
          <p className="typed">{body}</p>
          {isEditor && organization === me.organization && (
            <Form
              quiet
              button="Withdraw"
              action={`Withdraw "${title}"`}
              ask={`This deletes the notice "${title}" for everybody.`}
              run={() => api.request('withdraw', id)}
            />
          )}
        </article>
      ))}
      <More onClick={showMore} />
    </>
  )
}
