/** The parts that most pages need: a form, a dialog, a date and a download. */
import { type ReactNode, useEffect, useId, useRef, useState, useSyncExternalStore } from 'react'
import { dismissOutcome, explain, runAction, useProgress } from './actions.ts'
import { useStale } from './live.ts'
import { ACCEPT_STALE, client } from './network.ts'
import { useOutdated } from './outdated.ts'

export type OnProgress = (done: number, total: number) => void

interface FormProps {
  button: string
  /** Gets the values of the fields by their names. A file's is in `data`. `onProgress` draws a bar. */
  run: (fields: Record<string, string>, data: FormData, onProgress: OnProgress) => unknown
  /** For an action that cannot be undone: what the member must confirm. Name the row in it. */
  ask?: string
  /** `run` then gets only the fields that the member has changed, and so cannot undo a colleague's change of another. */
  isEdit?: boolean
  /** Draws a smaller button, as in the row of a table. */
  quiet?: boolean
  children?: ReactNode
}

/** src/calls.ts names a field as the code does. The member knows it by its label. */
function withLabel(problem: string, form: HTMLFormElement): string {
  return problem.replace(/^(\w+): this (.*)/, (_, name: string, fault: string) => {
    const field = form.elements.namedItem(name) as HTMLInputElement | null
    return `${field?.labels?.[0]?.firstChild?.textContent?.trim() || 'This'} ${fault}.`
  })
}

/** The form takes no second click while `run` works. After an error it shows the reason, and keeps its fields. */
export function Form({ button, run, ask, isEdit = false, quiet = false, children }: FormProps) {
  const [isBusy, setBusy] = useState(false)
  const [problem, setProblem] = useState('')
  const [share, setShare] = useState<number>()
  // A question keeps the text and the `run` of the click, so the answer applies to what the member saw.
  const [question, setQuestion] = useState<{ text: string; onYes(): void }>()
  /** The names of the fields that were changed since the last submission. */
  const edited = useRef(new Set<string>())

  async function submit(form: HTMLFormElement): Promise<void> {
    const data = new FormData(form)
    const sent = [...edited.current]
    const fields = Object.fromEntries(
      (isEdit ? sent : [...data.keys()]).map((name) => [name, `${data.get(name) ?? ''}`])
    )
    edited.current.clear()
    setQuestion(undefined)
    setBusy(true)
    setProblem('')
    try {
      await runAction(() => run(fields, data, (done, total) => setShare(done / total)))
      // The member may have begun the next entry meanwhile.
      if (edited.current.size === 0) form.reset()
    } catch (error) {
      for (const name of sent) edited.current.add(name)
      setProblem(withLabel(explain(error), form))
    }
    setShare(undefined)
    setBusy(false)
  }

  return (
    <>
      <form
        aria-label={button}
        className={quiet ? 'quiet' : undefined}
        onChange={({ target }) => edited.current.add(target.name)}
        onSubmit={(event) => {
          event.preventDefault()
          const form = event.currentTarget
          if (isBusy) return
          if (ask) setQuestion({ text: ask, onYes: () => submit(form) })
          else void submit(form)
        }}
      >
        {children}
        <button
          type="submit"
          className={quiet ? 'outline' : undefined}
          // `disabled` would take the keyboard's focus away.
          aria-disabled={isBusy}
          aria-busy={isBusy}
        >
          {button}
        </button>
        {share !== undefined && share < 1 && <progress aria-label="Transferred" value={share} />}
        <Problem>{problem}</Problem>
      </form>
      {question && (
        <Dialog title={`${button}?`} onClose={() => setQuestion(undefined)}>
          <p>{question.text}</p>
          <div className="actions">
            <button type="button" onClick={question.onYes}>
              Yes
            </button>
            <button type="button" className="outline secondary" onClick={() => setQuestion(undefined)}>
              No
            </button>
          </div>
        </Dialog>
      )}
    </>
  )
}

export const Problem = ({ children }: { children?: string }) => (children ? <p role="alert">{children}</p> : null)

/** Takes the `showMore` of `useList`, and is there only while the list has more rows. */
export const More = ({ onClick }: { onClick?: () => void }) =>
  onClick && (
    <button type="button" className="outline" onClick={onClick}>
      Show more
    </button>
  )

const onOpen = (listener: () => void) => client.on('open', listener)

/** Says that an action is late, and then what has become of it. It also says that the page or its data is outdated. */
export function Progress() {
  const { isWaiting, needsPage, giveUp, outcome } = useProgress()
  const outdated = useOutdated()
  const isStale = useStale()
  const isAway = useSyncExternalStore(onOpen, () => client.isVerifying)
  return (
    // A screen reader announces changes only in an element that was there before.
    <div role="status" className="progress">
      {isStale && !isWaiting && <p>What you see may be out of date. This page keeps trying to get updates.</p>}
      {isAway && !isStale && !isWaiting && (
        <p>Your own server is unavailable. This page uses another, and verifies its data.</p>
      )}
      {outdated && (
        <p>
          {outdated.text}
          {outdated.canReload && (
            <button type="button" className="outline contrast" onClick={() => location.reload()}>
              Reload
            </button>
          )}
        </p>
      )}
      {isWaiting && (
        <p>
          Waiting for the network{isStale && ', so this page may be out of date'}. Do not repeat your action
          {needsPage ? ', and keep this page open.' : ': its outcome will show here.'}
          {giveUp && (
            <button type="button" className="outline contrast" onClick={giveUp}>
              Stop waiting
            </button>
          )}
        </p>
      )}
      {!isWaiting && outcome && (
        <p className={outcome.isDone ? 'done' : undefined}>
          {outcome.text}
          <button type="button" className="outline contrast" onClick={dismissOutcome}>
            OK
          </button>
        </p>
      )}
    </div>
  )
}

/** A modal dialog, which is open for as long as it is rendered. Escape closes it. */
export function Dialog({ title, onClose, children }: { title: string; onClose: () => void; children: ReactNode }) {
  const dialog = useRef<HTMLDialogElement>(null)
  const heading = useId()
  useEffect(() => {
    const opener = document.activeElement as HTMLElement | null
    dialog.current?.showModal()
    dialog.current?.querySelector('input')?.focus()
    // A browser returns the focus from a dialog that is closed, but not from one that is removed.
    return () => (opener?.isConnected ? opener : document.querySelector('h1'))?.focus()
  }, [])
  return (
    // React also reports the closing of a dialog inside this one.
    <dialog ref={dialog} aria-labelledby={heading} onClose={({ target }) => target === dialog.current && onClose()}>
      <article>
        <header>
          <h2 id={heading}>{title}</h2>
          <form method="dialog" className="quiet">
            <button type="submit" className="outline secondary">
              Close
            </button>
          </form>
        </header>
        <Progress />
        {children}
      </article>
    </dialog>
  )
}

/** Shows a time in seconds, like `ledger.time`, as a date in the user's language. */
export function Day({ time }: { time: number }) {
  const date = new Date(1000 * time)
  return <time dateTime={date.toISOString()}>{date.toLocaleDateString(undefined, { dateStyle: 'medium' })}</time>
}

interface DownloadProps extends Pick<FormProps, 'button' | 'ask'> {
  /** The message of a read that answers with a file. */
  read: string
  /** Gets the whole file. By default, it is saved under its own name. */
  onFile?: (file: File) => unknown
}

/** A button that fetches a file, and shows the progress. Unlike a link, it works while the page's own node is down. */
export function Download({ read, onFile = (file) => save(file.name, file), ...props }: DownloadProps) {
  const fetchFile = (onProgress: OnProgress) => client.download(read, { ...ACCEPT_STALE, onProgress })
  return <Form quiet {...props} run={(_fields, _data, onProgress) => fetchFile(onProgress).then(onFile)} />
}

/** Lets the browser save the data as a file. It never shows the data, so another user's file cannot run as this page. */
export function save(name: string, data: BlobPart): void {
  const link = document.createElement('a')
  link.href = URL.createObjectURL(new Blob([data], { type: 'application/octet-stream' }))
  link.download = name
  link.click()
  // Some browsers begin to read the address only after the click has returned.
  setTimeout(() => URL.revokeObjectURL(link.href), 60_000)
}
