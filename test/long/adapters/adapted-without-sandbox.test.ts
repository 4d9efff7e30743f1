/** A server that is neither Node.js nor Python, and so keeps its TCP port, on the machine's own loopback. */
import { existsSync } from 'node:fs'
import { describe, expect, it } from 'vitest'
import { withPort } from '../../../src/adapters/http/shared-loopback.ts'
import { brief, openAdapted } from '../../helpers/adapted.ts'
import { needs, skipFor } from '../../helpers/needs.ts'
import { findFreePort } from '../../helpers/ports.ts'
import { findSandboxLack } from '../../helpers/sandbox-lack.ts'

const NEEDS_SANDBOX = skipFor(await findSandboxLack())

/** The server counts POSTs in a file. @param port an expression in Perl */
function open(port: string | number, keys: object = { sandbox: 'off' }) {
  const script = `use IO::Socket::INET;
my $server = IO::Socket::INET->new(LocalAddr => '127.0.0.1', LocalPort => ${port}, Listen => 9, ReuseAddr => 1) or die $!;
while (my $caller = $server->accept) {
  my $line = <$caller> or next;
  while (<$caller>) { last if /^\\r?$/ }
  if ($line =~ /^POST/) { open my $file, '>>', 'count'; print $file 'x' }
  print $caller "HTTP/1.0 200 OK\\r\\n\\r\\n", -s 'count';
}`
  const json = { adapter: 'http', binary: 'perl', binargs: ['bin/app.pl'], adapteroptions: { localproxy: true } }
  return openAdapted(json, { 'bin/app.pl': script }, keys)
}

describe('a TCP server on the shared loopback', needs('perl', existsSync('/usr/bin/perl')), () => {
  it('serves ledgers and reads side by side if it follows PORT', async () => {
    // Port 8000 may be taken on the machine that runs the tests.
    const port = await findFreePort()
    const { send, read, node } = await open(`$ENV{PORT} == 8000 ? ${port} : $ENV{PORT}`)
    for (const answer of ['200 1', '200 2']) {
      expect((await send(['POST /'])).answers.map(brief)).toEqual([answer])
      expect(brief(await read('GET /'))).toBe(answer)
    }
    expect(await node.takePrinted()).toContain(`whoever reaches the server's port ${port}`)
  })

  it.each(['a read', 'a ledger'])('leaves a fixed port to the ledgers, if %s comes first', async (first) => {
    const { send, read } = await open(await findFreePort())
    if (first === 'a ledger') await send(['GET /'])
    expect(await read('GET /')).toMatch(/^HTTP 405\n.*hp-adapter: writes\nhp-wrote: \n/s)
    expect((await send(['POST /', 'GET /'])).answers.map(brief)).toEqual(['200 1', '200 1'])
  })

  it('may not open a way into a sandbox', NEEDS_SANDBOX, async () => {
    const { send } = await open(await findFreePort(), { sandbox: 'on', sandboxnetwork: 'host' })
    expect((await send(['GET /'])).answers.map(brief)).toEqual([expect.stringMatching(/^503 .*others on this machine/)])
  })
})

it('a free port replaces 8000 only where a command means the port', () => {
  const words = '-S 127.0.0.1:8000 --port 8000 --server.port=8000 --rows 8000 --rows=8000 :18000'.split(' ')
  expect(withPort(words, 9).join(' ')).toBe('-S 127.0.0.1:9 --port 9 --server.port=9 --rows 8000 --rows=8000 :18000')
})
