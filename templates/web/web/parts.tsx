/** The parts that most pages need: a form, a dialog, a date and a download. */
import { type ReactNode, useEffect, useId, useRef, useState, useSyncExternalStore } from 'react'
import { dismissOutcome, explain, runAction, useProgress } from './actions.js'
import { useStale } from './live.js'
import { ACCEPT_STALE, client } from './network.js'
import { useOutdated } from './outdated.js'

interface FormProps {
  button: string
  /** Gets the values of the fields by their names. A file's is in `data`. */
  run: (fields: Record<string, string>, data: FormData) => unknown
  /** Draws a smaller button, as in the row of a table. */
  quiet?: boolean
  children?: ReactNode
}

/** The form takes no second click while `run` works. After an error it shows the reason, and keeps its fields. */
export function Form({ button, run, quiet = false, children }: FormProps) {
  const [isBusy, setBusy] = useState(false)
  const [problem, setProblem] = useState('')

  async function submit(form: HTMLFormElement): Promise<void> {
    const data = new FormData(form)
    setBusy(true)
    setProblem('')
    try {
      await runAction(() => run(Object.fromEntries([...data].map(([name, value]) => [name, String(value)])), data))
      form.reset()
    } catch (error) {
      setProblem(explain(error))
    }
    setBusy(false)
  }

  return (
    <form
      aria-label={button}
      className={quiet ? 'quiet' : undefined}
      onSubmit={(event) => {
        event.preventDefault()
        if (!isBusy) void submit(event.currentTarget)
      }}
    >
      {children}
      <button
        type="submit"
        className={quiet ? 'outline' : undefined}
        // `disabled` would take the keyboard's focus away.
        aria-disabled={isBusy}
        aria-busy={isBusy}
        // An answer can be faster than a double click, whose second half would then be a second action.
        onClick={(event) => event.detail > 1 && event.preventDefault()}
      >
        {button}
      </button>
      <Problem>{problem}</Problem>
    </form>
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
      {isStale && <p>What you see may be out of date. This page is not getting updates, and keeps trying.</p>}
      {isAway && !isStale && <p>Your own server is unavailable. This page uses another, and verifies its data.</p>}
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
          Waiting for the network to confirm your last action. Do not repeat it
          {needsPage ? ', and keep this page open.' : ': you will see the outcome here, also if you come back later.'}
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
    <dialog ref={dialog} aria-labelledby={heading} onClose={onClose}>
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

interface DownloadProps {
  button: string
  /** The message of a read that answers with a file. */
  read: string
  /** Gets the whole file. By default, it is saved under its own name. */
  onFile?: (file: File) => unknown
}

/** A button that fetches a file, and shows the progress. Unlike a link, it works while the page's own node is down. */
export function Download({ button, read, onFile = (file) => save(file.name, file) }: DownloadProps) {
  const [share, setShare] = useState(1)
  const onProgress = (received: number, size: number) => setShare(received / size)
  const fetchFile = () => client.download(read, { ...ACCEPT_STALE, onProgress }).finally(() => setShare(1))
  return (
    <Form quiet button={button} run={() => fetchFile().then(onFile)}>
      {share < 1 && <progress aria-label="Downloaded" value={share} />}
    </Form>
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
