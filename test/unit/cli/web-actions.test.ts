// The web template's actions.ts, in tabs that share a `localStorage`. Only the browser and the connection are stand-ins.
import { randomUUID } from 'node:crypto'
import { join } from 'node:path'
import { runInNewContext } from 'node:vm'
import { buildSync } from 'esbuild'
import { expect, it, onTestFinished, vi } from 'vitest'
import { PACKAGE_DIR } from '../../../src/base/util/package.ts'
import { HotPocketClientError } from '../../../src/client/errors.ts'

type Send = (options: { onTicket(ticket: string): void }) => Promise<unknown>
interface Actions {
  act(send: Send): Promise<unknown>
  upload(file: unknown, message: string): Promise<unknown>
  inquire(request: () => Promise<unknown>): Promise<unknown>
  runAction(run: () => unknown, name?: string): Promise<void>
  useProgress(): { isWaiting: boolean; outcomes: { isDone: boolean; text: string }[] }
}

const [CODE] = buildSync({
  entryPoints: [join(PACKAGE_DIR, 'templates/web/web/actions.ts')],
  bundle: true,
  write: false,
  format: 'cjs',
  external: ['react', 'hp-p2p/client', './network.ts', './outdated.ts']
}).outputFiles

function startBrowser() {
  vi.useFakeTimers()
  onTestFinished(() => void vi.useRealTimers())
  const stored = new Map<string, string>()
  const tabs: EventTarget[] = []
  let answer = (): void => {}
  const answered = new Promise<void>((resolve) => (answer = resolve))
  let advance = (): void => {}
  function upload(_file: unknown, _message: string, { onProgress }: { onProgress(): void }): Promise<void> {
    advance = onProgress
    return answered
  }
  function open() {
    const tab = new EventTarget()
    tabs.push(tab)
    const localStorage = {
      getItem: (key: string) => stored.get(key) ?? null,
      removeItem: (key: string) => stored.delete(key),
      setItem(key: string, value: string) {
        stored.set(key, value)
        for (const other of tabs) if (other !== tab) other.dispatchEvent(Object.assign(new Event('storage'), { key }))
      }
    }
    const imported = {
      HotPocketClientError,
      refuseIfOutdated: async () => {},
      useSyncExternalStore: (_: unknown, get: () => unknown) => get(),
      client: { publicKey: 'ada', outcome: () => answered, upload }
    }
    const module = { exports: {} as Actions }
    const globals = { localStorage, setTimeout, clearTimeout, addEventListener: tab.addEventListener.bind(tab) }
    runInNewContext(CODE!.text, { ...globals, crypto: { randomUUID }, module, require: () => imported })
    const mayLeave = () => tab.dispatchEvent(new Event('beforeunload', { cancelable: true }))
    return { ...module.exports, mayLeave }
  }
  const send: Send = ({ onTicket }) => {
    onTicket('ticket')
    return answered
  }
  return { open, answer, answered, send, advance: () => advance() }
}

it('a tab that is open already takes no action while that of another is late', async () => {
  const { open, answer, send } = startBrowser()
  const [first, second] = [open(), open()]
  const acting = first.runAction(() => first.act(send), 'Post "a/b"')
  await vi.runAllTimersAsync()
  await expect(second.act(async () => {})).rejects.toThrow('Please wait')
  answer()
  await acting
  await vi.runAllTimersAsync()
  const outcomes = [{ isDone: true, text: 'Post "a/b": This has been carried out.' }]
  for (const tab of [first, second]) expect(tab.useProgress()).toMatchObject({ isWaiting: false, outcomes })
})

it('asks before the page is left with a late action that has no ticket yet', async () => {
  const { open, answered } = startBrowser()
  const tab = open()
  let sign = (_: string): void => {}
  void tab.runAction(() =>
    tab.act(({ onTicket }) => {
      sign = onTicket
      return answered
    })
  )
  await vi.runAllTimersAsync()
  expect(tab.mayLeave()).toBe(false)
  sign('ticket')
  expect(tab.mayLeave()).toBe(true)
})

it('calls an action of several steps carried out only when its code has ended', async () => {
  const { open, answer, send } = startBrowser()
  // The other tab knows only the ticket, as this one would after a reload.
  const [tab, other] = [open(), open()]
  let goOn = (): void => {}
  const acting = tab.runAction(async () => {
    await tab.act(send)
    await new Promise<void>((resolve) => (goOn = resolve))
    await tab.act(send)
  })
  await vi.runAllTimersAsync()
  expect(tab.mayLeave()).toBe(false)
  answer()
  await vi.runAllTimersAsync()
  expect(tab.useProgress().outcomes).toEqual([])
  expect(other.useProgress().outcomes).toMatchObject([{ isDone: false, text: expect.stringContaining('one step') }])
  goOn()
  await acting
  expect(tab.useProgress().outcomes).toMatchObject([{ isDone: true }])
})

it('says that a part has run if a later step fails', async () => {
  const tab = startBrowser().open()
  const acting = tab.runAction(async () => {
    await tab.act(async () => {})
    await tab.act(() => Promise.reject(new HotPocketClientError('no_effect', '')))
  })
  await expect(acting).rejects.toThrow('Only a part of this action was carried out')
})

it('does not count an inquiry as a part that has run', async () => {
  const tab = startBrowser().open()
  const acting = tab.runAction(async () => {
    await tab.inquire(() => tab.act(async () => {}))
    await tab.act(() => Promise.reject(new HotPocketClientError('contract_error', 'This order is approved.')))
  })
  await expect(acting).rejects.toThrow(/^This order is approved/)
})

it('calls an upload late only while it stands still, and asks before the page is left during it', async () => {
  const { open, answer, advance } = startBrowser()
  const tab = open()
  const acting = tab.runAction(() => tab.upload(null, 'attach 1'))
  for (let piece = 0; piece < 6; piece++) {
    await vi.advanceTimersByTimeAsync(5000)
    expect([tab.useProgress().isWaiting, tab.mayLeave()]).toEqual([false, false])
    advance()
  }
  await vi.runAllTimersAsync()
  expect(tab.useProgress().isWaiting).toBe(true)
  advance()
  expect(tab.useProgress().isWaiting).toBe(false)
  answer()
  await acting
  expect(tab.mayLeave()).toBe(true)
})
