/** A second live list for the web template, by path. Unlike the guide's orders, it sorts, pages and removes its rows. */
export const TASK_FILES = {
  './src/tasks.ts': `import * as v from 'valibot'
import { call, text } from './calls.ts'
import { announce, Paging, selectPage } from './lists.ts'
import { authorize, membersWith } from './members.ts'

type Task = { id: number; firm: string; title: string }
export const TASK_TABLE = 'CREATE TABLE tasks (id INTEGER PRIMARY KEY AUTOINCREMENT, firm TEXT, title TEXT) STRICT'

export const taskCalls = {
  tasks: call(Paging, (page, ledger, { user }) =>
    selectPage<Task>(ledger, page, 'SELECT * FROM tasks WHERE firm = ?', authorize(ledger, user, 'editor').organization)),
  addTask: call(text(200), (title, ledger, { user }) => {
    const { organization } = authorize(ledger, user, 'editor')
    const task = ledger.db.prepare<Task>('INSERT INTO tasks (firm, title) VALUES (?, ?) RETURNING *').get(organization, title)!
    announce(ledger, membersWith(ledger, 'editor', [organization]), 'tasks/added', task)
  }),
  finishTask: call(v.number(), (id, ledger, { user }) => {
    const { organization } = authorize(ledger, user, 'editor')
    ledger.db.prepare('DELETE FROM tasks WHERE id = ? AND firm = ?').run(id, organization)
    announce(ledger, membersWith(ledger, 'editor', [organization]), 'tasks:removed', { id })
  })
}
`,
  './web/tasks.tsx': `import { api } from './actions.ts'
import { useList } from './live.ts'
import { Form, More, Problem } from './parts.tsx'

export function Tasks() {
  const { rows, showMore, problem } = useList('tasks', { sort: ['fold(title)'], pageSize: 3 })
  return <>
    <Problem>{problem}</Problem>
    <article>
      <Form button="Add" run={({ title = '' }) => api.request('addTask', title)}><label>Task <input name="title" /></label></Form>
    </article>
    {rows?.map(({ id, title }) => <article key={id}>
      <h2>{title}</h2>
      <Form quiet button="Done" run={() => api.request('finishTask', id)} />
    </article>)}
    <More onClick={showMore} />
  </>
}
`
}
