/** Both clients must read the variables alike. Nothing here opens a connection. */
import { execFileSync, spawnSync } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import { expect, it } from 'vitest'
import { findProxy, readProxy } from '../../../../src/base/net/proxy-settings.ts'
import { classifyDialError } from '../../../../src/network/dial-outcome.ts'
import { needs } from '../../../helpers/needs.ts'
import { findPython } from '../../../helpers/python.ts'

const basic = (pair: string) => `Basic ${btoa(pair)}`

it.each([
  ['proxy.example:3128', 'http://proxy.example:3128', undefined],
  [' HTTP://proxy.example/ ', 'http://proxy.example:1080', undefined],
  ['https://[2001:db8::1]', 'https://[2001:db8::1]:443', undefined],
  ['http://ann@p:80', 'http://p:80', basic('ann:')],
  ['http://ann:a%40b@p:1', 'http://p:1', basic('ann:a@b')],
  ['http://ann:b%E4r@p:1', 'http://p:1', basic('ann:bär')],
  ['http://ann:12/a@b#100%@p:1', 'http://p:1', basic('ann:12/a@b#100%')]
])('reads %s', (text, origin, authorization) => {
  expect(readProxy({ HTTPS_PROXY: text })).toEqual({ origin, authorization })
})

it('prefers the variable in lower case, unless it is empty', () => {
  expect(readProxy({ https_proxy: 'a:1', HTTPS_PROXY: 'b:1' })).toEqual({ origin: 'http://a:1' })
  expect(readProxy({ https_proxy: '', HTTPS_PROXY: 'b:1' })).toEqual({ origin: 'http://b:1' })
  expect(readProxy({ HTTP_PROXY: 'a:1' })).toBeNull()
})

it.each(['socks5://ann:secret@p:1', 'http://ann:secret', 'ann:secret@p:70000', 'ann:secret@'])(
  'refuses %s without repeating it',
  (text) => expect(String(readProxy({ HTTPS_PROXY: text }))).toMatch(/^(?!.*secret)Error: HTTPS_PROXY is not used/)
)

const ROUTES: [host: string, noProxy: string, isDirect: boolean][] = [
  ['a.example', '', false],
  ['a.example', '*', true],
  ['a.example', 'b.example,*', false],
  ['A.example.', 'x, .EXAMPLE', true],
  ['a.example', 'x a.example.', true],
  ['example', '.example', true],
  ['ba.example', 'a.example,,.', false],
  ['192.0.2.7', '192.0.2.0/24', true],
  ['192.0.2.7', '192.0.2.7', true],
  ['192.0.2.7', '2.7,192.0.3.0/24,192.0.2.7/33,192.0.2.7/', false],
  ['2001:db8::1', '2001:db8::/32', true],
  ['2001:db8::1', '0.0.0.0/0', false],
  ...['localhost', 'a.localhost', '127.9.9.9', '0.0.0.0', '::1', '::ffff:127.0.0.1', '169.254.0.1', 'fe80::1'].map(
    (host): [string, string, boolean] => [host, '', true]
  )
]

it.each(ROUTES)('dials %s with NO_PROXY=%s only directly: %s', (host, NO_PROXY, isDirect) => {
  expect(findProxy(host, { HTTPS_PROXY: 'p:1', NO_PROXY }) === null).toBe(isDirect)
})

const hasPython = spawnSync('python3', ['-c', 'import sys; sys.exit(sys.version_info < (3, 15))']).status === 0

it('the Python client chooses the same routes', needs('Python 3.15', hasPython), () => {
  const program = `import json, os, sys
from python_client.proxy import _find_proxy
for host, os.environ["NO_PROXY"], _ in json.load(sys.stdin): print(json.dumps(not _find_proxy(host)))`
  const env = { PYTHONPATH: fileURLToPath(new URL('../../../../src/sdk', import.meta.url)), HTTPS_PROXY: 'p:1' }
  const output = execFileSync(findPython(), ['-B', '-c', program], { env, input: JSON.stringify(ROUTES) })
  expect(String(output).trim().split('\n')).toEqual(ROUTES.map(([, , isDirect]) => String(isDirect)))
})

it('does not take a closed port of the proxy for that of the peer', () => {
  const byProxy = ', and the proxy http://p:1 gives no answer (ECONNREFUSED)'
  expect(classifyDialError(`connect ENETUNREACH 192.0.2.1:1${byProxy}`)).toBe('proxy-failed')
  expect(classifyDialError(`connect ECONNREFUSED 192.0.2.1:1${byProxy}`)).toBe('port-closed')
})
