import { appendFile, symlink, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { withTempDir } from '../../../src/base/files.js'
import { formatSite, readDomain } from '../../../src/cli/service/caddy.js'
import { readOwnFile, writeOwnFile } from '../../../src/cli/service/own-files.js'
import { serviceOf } from '../../../src/cli/service/places.js'
import { requireVisiblePaths } from '../../../src/cli/service/requirements.js'

it('takes a domain as people type it, and nothing that means more to Caddy', () => {
  for (const given of ['a.example', 'A.Example.', ' https://a.example/\r']) expect(readDomain(given)).toBe('a.example')
  expect(readDomain('bücher.example')).toBe('xn--bcher-kva.example')
  const wrong = [
    '',
    'import',
    '*.example',
    'a.example:8443',
    'a.example/app',
    'a.example,b.example',
    'a.example\nb',
    '{$A}.example',
    '10.0.0.1',
    'http://a.example'
  ]
  for (const given of wrong) expect(() => readDomain(given), given).toThrow('--domain takes one name')
})

it('names a service after its directory, unless that would need escaping', () => {
  expect(serviceOf('nodes/my-node.1/')).toMatchObject({
    dir: '/var/lib/hp-p2p/my-node.1',
    unit: 'hp-p2p@my-node.1.service'
  })
  for (const dir of ['/', 'a b', '-a', '.a', 'a%i', 'a*', 'a\n']) expect(() => serviceOf(dir)).toThrow('rename')
})

it('sends Caddy to where the node listens', () => {
  const site = (host: string, port: number | null) => formatSite('a.example', { host, port, tls: null })
  expect(site('::', 8080)).toContain(' 127.0.0.1:8080\n')
  expect(site('fd00::1', 8090)).toContain(' [fd00::1]:8090\n')
  expect(() => site('::', null)).toThrow('pubport')
})

it('tells its own files from edited, linked and foreign ones', () =>
  withTempDir(join(tmpdir(), 'hp-service-'), async (dir) => {
    const read = (name: string) => readOwnFile(join(dir, name), 'delete it')
    for (const name of ['own', 'edited']) await writeOwnFile(join(dir, name), 'text\n')
    await appendFile(join(dir, 'edited'), 'more\n')
    await symlink('own', join(dir, 'linked'))
    await writeFile(join(dir, 'foreign'), '')
    expect([await read('own'), await read('absent')]).toEqual(['text\n', null])
    for (const name of ['edited', 'linked', 'foreign']) await expect(read(name)).rejects.toThrow('somebody else')
  }))

it('refuses paths in hp.cfg that a service would not find', async () => {
  await requireVisiblePaths('/home/no-such-user/node', { binary: 'bin/app', sandboxpaths: ['/opt/jdk', '/homework'] })
  const lost = [
    { binary: '/opt/hp-node/bin/app' },
    { pubcert: '../cert.pem' },
    { sandboxpaths: ['/home/no-such-user'] }
  ]
  for (const settings of lost)
    await expect(requireVisiblePaths('/opt/hp-node', settings)).rejects.toThrow('would not find')
})
