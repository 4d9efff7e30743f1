/** The parts that most pages need: a form, a dialog, a date and a download. */
import { type ReactNode, useEffect, useId, useRef, useState, useSyncExternalStore } from 'react'
import { dismissOutcome, explain, PleaseWait, reportFailure, runAction, useProgress } from './actions.ts'
import { Edits, textOf } from './edits.ts'
import { CANNOT_LOAD, isOutage, useOverdue, useStale } from './live.ts'
import { ACCEPT_STALE, client } from './network.ts'
import { useOutdated } from './outdated.ts'

export type OnProgress = (done: number, total: number) => void

interface FormProps {
  button: string
  /** Names the action where its outcome shows away from the form, such as 'Approve order 7'. The default is `button`. */
  action?: string | ((fields: Record<string, string>) => string)
  /** Gets the values of the fields by their names. A file's content is in `data`. `onProgress` draws a bar. */
  run: (fields: Record<string, string>, data: FormData, onProgress: OnProgress) => unknown
  /** For an action that cannot be undone: what the member must confirm. Name the row in it. */
  ask?: string
  /** `run` then gets only the fields that the member has changed, and so cannot undo a colleague's change of another. */
  isEdit?: boolean
  /** The names of text fields and selects that keep their values for the next entry. */
  keep?: string[]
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

/** After one of these, the member has seen a form's error, and may be the one who removes the form. */
const MEMBER_EVENTS = ['click', 'keydown', 'popstate']

/**
 * A colleague's change can remove a form at any moment. What it has not yet told the member then goes to the page's top.
 * Returns a function that sets this failure, or clears it.
 */
function useLastWords() {
  const state = useRef<{ isGone: boolean; tell?: () => void }>({ isGone: false }).current
  useEffect(() => {
    state.isGone = false
    return () => {
      state.isGone = true
      state.tell?.()
    }
  }, [state])
  return (failure?: { name: string; error: unknown; endsBy: string[] }): void => {
    const tell = failure && (() => reportFailure(failure.name, failure.error))
    state.tell = tell
    if (state.isGone) tell?.()
    const forget = () => {
      if (state.tell === tell) state.tell = undefined
    }
    for (const type of failure?.endsBy ?? []) addEventListener(type, forget, { capture: true, once: true })
  }
}

/** The form takes no second click while `run` works. After an error it shows the reason, and keeps its fields. */
export function Form({
  button,
  action = button,
  run,
  ask,
  isEdit = false,
  keep = [],
  quiet = false,
  children
}: FormProps) {
  const [isBusy, setBusy] = useState(false)
  const [problem, setProblem] = useState<{ text: string; endsWithWait: boolean }>()
  /** The name of an action that has run while the member typed on. */
  const [sent, setSent] = useState<string>()
  const [share, setShare] = useState<number>()
  // A question keeps the text and the `run` of the click, so the answer applies to what the member saw.
  const [question, setQuestion] = useState<{ text: string; onYes(): void }>()
  const [edits] = useState(() => new Edits())
  const setLastWords = useLastWords()
  const { isWaiting } = useProgress()
  if (problem?.endsWithWait && !isWaiting) setProblem(undefined)

  const pick = (data: FormData, names: string[]) => Object.fromEntries(names.map((one) => [one, textOf(data.get(one))]))
  const nameOf = (data: FormData) => (typeof action === 'string' ? action : action(pick(data, [...data.keys()])))

  function openQuestion(text: string, form: HTMLFormElement): void {
    const error = new Error('This was not carried out, because the page has changed before your answer.')
    setLastWords({ name: nameOf(new FormData(form)), error, endsBy: [] })
    setQuestion({ text, onYes: () => submit(form) })
  }

  function closeQuestion(): void {
    setLastWords()
    setQuestion(undefined)
  }

  function prepareNextEntry(form: HTMLFormElement, data: FormData, name: string): void {
    edits.countFrom(data)
    // The member may have begun it meanwhile, or may have corrected the last one too late.
    if (edits.changedIn(new FormData(form)).length > 0) {
      setSent(name)
      return
    }
    edits.clear()
    form.reset()
    for (const kept of keep) {
      const field = form.elements.namedItem(kept) as HTMLInputElement | null
      if (field) field.value = textOf(data.get(kept))
    }
  }

  async function submit(form: HTMLFormElement): Promise<void> {
    const data = new FormData(form)
    const fields = pick(data, isEdit ? edits.changedIn(data) : [...data.keys()])
    const name = nameOf(data)
    closeQuestion()
    setBusy(true)
    setProblem(undefined)
    setSent(undefined)
    try {
      await runAction(() => run(fields, data, (done, total) => setShare(done / total)), name)
      prepareNextEntry(form, data, name)
    } catch (error) {
      const endsWithWait = error instanceof PleaseWait
      setProblem({ text: withLabel(explain(error), form), endsWithWait })
      if (!endsWithWait) setLastWords({ name, error, endsBy: MEMBER_EVENTS })
    }
    setShare(undefined)
    setBusy(false)
  }

  return (
    <>
      <form
        aria-label={button}
        className={quiet ? 'quiet' : undefined}
        onChange={({ currentTarget, target }) => edits.touch(currentTarget, target)}
        onSubmit={(event) => {
          event.preventDefault()
          const form = event.currentTarget
          if (isBusy) return
          if (ask) openQuestion(ask, form)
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
        <Problem>{problem?.text}</Problem>
        {sent && (
          <p className="warning">
            {sent}: This was sent as it stood at your click. Your later changes are not sent, and another click is a new
            action.
          </p>
        )}
      </form>
      {question && (
        <Dialog title={`${button}?`} onClose={closeQuestion}>
          <p>{question.text}</p>
          <div className="actions">
            <button type="button" onClick={question.onYes}>
              Yes
            </button>
            <button type="button" className="outline secondary" onClick={closeQuestion}>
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
export function Progress({ isInDialog = false }) {
  const { isWaiting, needsPage, giveUp, outcomes } = useProgress()
  // Under a dialog's title, an earlier outcome would read like the dialog's own.
  const [hidden] = useState(isInDialog ? outcomes : [])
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
      {outcomes
        .filter((outcome) => !hidden.includes(outcome))
        .map((outcome) => (
          <p key={outcome.text} className={outcome.isDone ? 'done' : undefined}>
            {outcome.text}
            <button type="button" className="outline contrast" onClick={() => dismissOutcome(outcome)}>
              OK
            </button>
          </p>
        ))}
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
        <Progress isInDialog />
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

interface DownloadProps extends Pick<FormProps, 'button' | 'action' | 'ask'> {
  /** The message of a read that answers with a file. */
  read: string
  /** Gets the whole file. By default, it is saved under its own name. */
  onFile?: (file: File) => unknown
}

/** A button that fetches a file, and shows the progress. Unlike a link, it works while the page's own node is down. */
export function Download({ read, onFile = (file) => save(file.name, file), ...props }: DownloadProps) {
  /** The bytes that have arrived, while a download runs. */
  const [received, setReceived] = useState<number>()
  const isStalled = useOverdue(received)

  async function fetchFile(showProgress: OnProgress): Promise<File> {
    function onProgress(done: number, total: number): void {
      setReceived(done)
      showProgress(done, total)
    }
    setReceived(0)
    try {
      return await client.download(read, { ...ACCEPT_STALE, onProgress })
    } catch (error) {
      throw isOutage(error) ? new Error('This cannot be loaded now. Please try again later.', { cause: error }) : error
    } finally {
      setReceived(undefined)
    }
  }

  return (
    <>
      <Form quiet {...props} run={(_fields, _data, onProgress) => fetchFile(onProgress).then(onFile)} />
      {isStalled && <Problem>{CANNOT_LOAD}</Problem>}
    </>
  )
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
