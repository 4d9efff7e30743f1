/** Drives the system's Firefox by WebDriver BiDi. Playwright needs a patched one, or commands that the ESR lacks. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import WebSocket from 'ws'
import { findInPath } from '../../src/base/util/executable.ts'
import { onCleanup } from './cleanup.ts'
import { makeTempDir } from './cluster.ts'
import { needs } from './needs.ts'
import { findFreePort } from './ports.ts'
import { PATIENCE_MS, waitUntil } from './wait.ts'

const FIREFOX = findInPath('firefox-esr') ?? findInPath('firefox')
export const NEEDS_FIREFOX = needs('Firefox', FIREFOX !== null)

/** As much of Playwright's `Page` as both browsers offer. */
export interface Tab {
  goto(url: string): Promise<unknown>
  evaluate(script: string): Promise<unknown>
  close(): Promise<unknown>
}

export interface Browser {
  newTab(): Promise<Tab>
  /** From now on, the user types these into the browser's dialog. */
  setPassword(credentials: { username: string; password: string }): Promise<unknown>
}

interface Message {
  id?: number
  message?: string
  result?: {
    context: string
    contexts: { context: string }[]
    result?: { value?: string }
    exceptionDetails?: { text: string }
  }
}

/** The browser saves each download in the folder `downloads`, and is closed when the test ends. */
export async function openFirefox(downloads: string, settings: Record<string, unknown>): Promise<Browser> {
  const [home, port] = [await makeTempDir(), await findFreePort()]
  const profile = join(home, 'profile')
  const preferences = Object.entries({
    'network.proxy.type': 0,
    'network.manage-offline-status': false,
    'browser.download.folderList': 2,
    'browser.download.dir': downloads,
    ...settings
  })
  mkdirSync(profile)
  writeFileSync(
    join(profile, 'user.js'),
    preferences.map(([name, value]) => `user_pref("${name}", ${JSON.stringify(value)});\n`).join('')
  )
  const flags = [
    '--headless',
    '--no-remote',
    '--profile',
    profile,
    '--remote-debugging-port',
    `${port}`,
    '--remote-allow-system-access'
  ]
  const firefox = spawn(FIREFOX!, flags, { env: { PATH: process.env.PATH, HOME: home }, detached: true })
  const ended = once(firefox, 'exit')
  onCleanup(async () => void (firefox.exitCode === null && process.kill(-firefox.pid!, 'SIGKILL') && (await ended)))
  let printed = ''
  for (const stream of [firefox.stdout, firefox.stderr]) stream.on('data', (data) => (printed += data))
  const options = { timeoutMs: 4 * PATIENCE_MS, describe: () => printed }
  await waitUntil('Firefox', () => printed.includes('WebDriver BiDi listening'), options)

  const socket = new WebSocket(`ws://127.0.0.1:${port}/session`).on('error', () => {})
  const waiting: ((answer: Message) => void)[] = []
  socket.on('message', (data) => {
    const message: Message = JSON.parse(`${data}`)
    waiting[message.id ?? -1]?.(message)
  })
  async function send(method: string, params: object) {
    const { result, message } = await new Promise<Message>((done) => {
      socket.send(JSON.stringify({ id: waiting.push(done) - 1, method, params }))
      setTimeout(() => done({ message: 'no answer' }), PATIENCE_MS).unref()
    })
    if (result === undefined || result.exceptionDetails)
      throw new Error(`${method}: ${message ?? result?.exceptionDetails?.text}`)
    return result
  }
  await once(socket, 'open')
  await send('session.new', { capabilities: {} })

  return {
    async newTab() {
      const { context } = await send('browsingContext.create', { type: 'tab' })
      return {
        goto: (url) => send('browsingContext.navigate', { context, url, wait: 'complete' }),
        async evaluate(script) {
          const expression = `Promise.resolve((0, eval)(${JSON.stringify(script)})).then(JSON.stringify)`
          const { result } = await send('script.evaluate', { expression, target: { context }, awaitPromise: true })
          return result?.value && JSON.parse(result.value)
        },
        close: () => send('browsingContext.close', { context })
      }
    },
    // BiDi's own event is missing for a request that a service worker has let pass, so this fills in the real dialog.
    async setPassword({ username, password }) {
      const { contexts } = await send('browsingContext.getTree', { 'moz:scope': 'chrome' })
      const expression = `Services.obs.addObserver(({ document }) => {
        document.getElementById('loginTextbox').value = ${JSON.stringify(username)}
        document.getElementById('password1Textbox').value = ${JSON.stringify(password)}
        setTimeout(() => document.querySelector('dialog').acceptDialog())
      }, 'common-dialog-loaded')`
      await send('script.evaluate', { expression, target: { context: contexts[0]?.context }, awaitPromise: false })
    }
  }
}
