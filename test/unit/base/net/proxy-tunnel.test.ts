/** A machine whose HTTPS_PROXY is of no use must connect as well as one without the variable. */
import { once } from 'node:events'
import { type AddressInfo, createServer, Socket } from 'node:net'
import { afterEach, expect, it, onTestFinished, vi } from 'vitest'
import { connectOrTunnel, proxyRefusal } from '../../../../src/base/net/proxy-tunnel.ts'
import { connectUser } from '../../../../src/cli/user/connect.ts'
import { wsOpener } from '../../../../src/client/node.ts'
import { classifyDialError } from '../../../../src/network/dial-outcome.ts'
import { describeDialError } from '../../../../src/network/errors.ts'
import { HandshakeDeadline, ProxyFailure, raceAbort } from '../../../../src/network/wire/deadline.ts'
import { findFreePort } from '../../../helpers/ports.ts'

afterEach(() => {
  vi.useRealTimers()
  vi.unstubAllEnvs()
})

function setProxy(value: string): void {
  vi.stubEnv('https_proxy', value)
  vi.stubEnv('no_proxy', 'other.invalid')
}

it('waits for a slow direct connection after the proxy has failed', async () => {
  setProxy(`127.0.0.1:${await findFreePort()}`)
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout', 'performance'] })
  const socket = new Socket()
  const slowly = () => new Promise<Socket>((resolve) => setTimeout(resolve, 20_000, socket))
  const onProxyFailure = vi.fn(() => queueMicrotask(() => vi.advanceTimersByTime(20_000)))
  const target = { host: 'node.invalid', port: 443 }
  const connecting = connectOrTunnel(target, slowly, new AbortController().signal, onProxyFailure)
  vi.advanceTimersByTime(1500)
  expect(await connecting).toBe(socket)
  expect(onProxyFailure).toHaveBeenCalledWith(expect.objectContaining({ message: expect.stringMatching(/REFUSED/) }))
})

it('returns to the direct way, although the proxy accepts tunnels that lead nowhere', async () => {
  const proxy = createServer((socket) =>
    socket.on('error', () => {}).once('data', () => socket.end('HTTP/1.1 200 OK\r\n\r\n'))
  )
  await once(proxy.listen(0, '127.0.0.1'), 'listening')
  onTestFinished(() => void proxy.close())
  setProxy(`127.0.0.1:${(proxy.address() as AddressInfo).port}`)
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout', 'performance'] })
  /** Resolves with the time until the proxy is asked. */
  const tunnel = async (directly: () => Promise<Socket>) => {
    const startMs = performance.now()
    const connecting = connectOrTunnel({ host: 'far.invalid', port: 443 }, directly, new AbortController().signal)
    if (directly === silently) vi.advanceTimersToNextTimer()
    ;(await connecting).destroy()
    return performance.now() - startMs
  }
  const silently = () => new Promise<Socket>(() => {})
  await tunnel(() => Promise.reject(new Error('ECONNREFUSED')))
  expect(await tunnel(silently)).toBe(1500)
  vi.advanceTimersByTime(200_000)
  expect(await tunnel(silently)).toBe(0)
  vi.advanceTimersByTime(200_000)
  expect(await tunnel(silently)).toBe(1500)
})

it("a command's timeout names the proxy's failure", async () => {
  setProxy('socks5://ann:secret@127.0.0.1:1')
  // The name is never resolved, so no socket is opened.
  const openWebSocket = wsOpener({ lookup: () => {} } as object)
  await expect(connectUser('ws://node.invalid', { openWebSocket, connectTimeoutMs: 50 })).rejects.toThrow(
    /^(?!.*secret).*within 50 ms, and HTTPS_PROXY is not used/
  )
})

it("a dial's timeout names the proxy's failure", async () => {
  const deadline = new HandshakeDeadline(1)
  deadline.onProgress(new ProxyFailure(new Error('the proxy http://p:1 answers with the status 407')))
  const error = await raceAbort(new Promise(() => {}), deadline.signal).catch((error) => deadline.explain(error))
  expect(describeDialError(error)).toContain('status 407')
  expect(classifyDialError(describeDialError(error))).toBe('proxy-failed')
})

/** Dials five hosts at once, twice a minute for ten minutes. Returns the refused logins, and the hosts reached at the end. */
async function dialThrough(isAllowed: (request: string) => boolean) {
  let refused = 0
  const proxy = createServer((socket) =>
    socket
      .on('error', () => {})
      .once('data', (request) => {
        if (!isAllowed(`${request}`)) refused++
        socket.end(`HTTP/1.1 ${isAllowed(`${request}`) ? 200 : 407} -\r\n\r\n`)
      })
  )
  await once(proxy.listen(0, '127.0.0.1'), 'listening')
  onTestFinished(() => void proxy.close())
  setProxy(`ann:secret@127.0.0.1:${(proxy.address() as AddressInfo).port}`)
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout', 'performance'] })
  const dial = (name: string) =>
    connectOrTunnel(
      { host: `${name}.invalid`, port: 443 },
      () => Promise.reject('no'),
      new AbortController().signal
    ).then(
      (socket) => socket.destroy() && name,
      (error) => (/status 407/.test(error.message) ? '' : error.message)
    )
  let reached = ''
  for (let round = 0; round < 20; round++) {
    reached = (await Promise.all([...'abcde'].map(dial))).join('')
    vi.advanceTimersByTime(30_000)
  }
  return { refused, reached }
}

it('sends a refused password rarely, whatever the number of peers', async () => {
  expect(await dialThrough(() => false)).toEqual({ refused: 4, reached: '' })
  expect(proxyRefusal()).toContain('password')
})

it('reaches the other hosts if the proxy answers 407 for one that it forbids', async () => {
  expect(await dialThrough((request) => !request.includes('a.invalid'))).toEqual({ refused: 3, reached: 'bcde' })
  expect(proxyRefusal()).toBeNull()
})
