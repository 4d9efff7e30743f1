import type { Browser } from './browser.ts'

export const USER = 'ada'
export const PASSWORD = 'gallery-secret'
export const BASIC = `Basic ${Buffer.from(`${USER}:${PASSWORD}`).toString('base64')}`

export const noteOf = (count: number): string => `note-${String(count).padStart(3, '0')}`

/** How a person uses one program of examples/gallery. Each step throws unless the program acknowledges it. */
export interface Visit {
  /** The folder in examples/gallery. */
  name: string
  runtime: string
  /** The commands that the install and the program need. */
  tools: string[]
  /** How the project departs from the program's own defaults, if it must. It then does not count. */
  departure?: string
  /** The status of a program whose sessions end with a restart. The visitor then logs in again, and repeats the step. */
  loggedOutStatus?: 401 | 403
  /** Logs in, and makes what the notes go into. */
  begin?(browser: Browser): Promise<void>
  /** Stores a record whose name or text is `note`. */
  write(browser: Browser, note: string): Promise<unknown>
  /** Returns a text that names every stored note. Its time is measured. */
  list(browser: Browser): Promise<string>
  /** What else must fail without the password, besides `write` and `list`. */
  forbidden?: Record<string, (browser: Browser) => Promise<unknown>>
  file?: {
    upload(browser: Browser, bytes: Buffer<ArrayBuffer>): Promise<unknown>
    download(browser: Browser): Promise<Buffer>
  }
}
