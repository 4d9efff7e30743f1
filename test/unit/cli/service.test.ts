import { appendFile, link, rename, symlink, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { withTempDir } from '../../../src/base/util/files.ts'
import { adviseOnTunnel } from '../../../src/cli/commands/console.ts'
import { readBackupFlags, requireRemote } from '../../../src/cli/service/backups.ts'
import { formatSite, readDomain } from '../../../src/cli/service/caddy.ts'
import { listNewPorts, planReload } from '../../../src/cli/service/caddy-server.ts'
import { readOwnFile, writeOwnFile } from '../../../src/cli/service/own-files.ts'
import { serviceOf } from '../../../src/cli/service/places.ts'
import { requireMovable, requireSettingsInFile, requireVisiblePaths } from '../../../src/cli/service/requirements.ts'
import { findSharedPorts } from '../../../src/cli/service/shared-ports.ts'
import { compareSite } from '../../../src/cli/service/site-check.ts'
import { createContractDir, type NodeConfig } from '../../../src/config/index.ts'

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
  const site = (port: number | null) => formatSite('a.example', 'shop', { port, tls: null })
  expect(site(8080)).toContain(' 127.0.0.1:8080 {\n\t\theader_up HP-Service shop\n')
  expect(() => site(null)).toThrow('pubport')
})

it('finds a site that no longer leads to its node', () => {
  const users = { port: 8080, tls: null }
  const site = formatSite('a.example', 'shop', users)
  const compare = (text: string, port: number | null) => compareSite(text, serviceOf('shop'), { ...users, port })
  expect(compare(site, 8080).state).toBe('ok')
  expect(compare(site, 8090)).toMatchObject({ state: 'problem', advice: expect.stringContaining('service install') })
  expect(compare(site, null)).toMatchObject({ state: 'problem', advice: expect.stringContaining('pubport') })
  expect(compare('a.example {\n\treverse_proxy 127.0.0.1:8080\n}\n', 8080).state).toBe('note')
})

it('finds the ports that two services share, under any key', () => {
  const node = (host: string, wsPort: number, port: number | null) =>
    ({ network: { host, wsPort, tcpPort: null }, users: { host, port } }) as NodeConfig
  expect(findSharedPorts(node('::', 1, 2), node('10.0.0.1', 2, 1))).toEqual(['"peerport": 1', '"pubport": 2'])
  expect(findSharedPorts(node('10.0.0.1', 1, null), node('0.0.0.0', 1, null))).toEqual(['"peerport": 1'])
  expect(findSharedPorts(node('10.0.0.1', 1, 2), node('10.0.0.2', 1, 2))).toEqual([])
  expect(findSharedPorts(node('fd00::1', 1, 2), node('0.0.0.0', 1, 2))).toEqual([])
})

it("follows the operator's settings of Caddy", () => {
  const serving = (...listen: string[]) => ({ apps: { http: { servers: { srv0: { listen } } } } })
  expect(listNewPorts(serving(':80'), false)).toEqual([80, 443])
  expect(listNewPorts(serving(':80'), true)).toEqual([443])
  expect(listNewPorts(serving(':443'), true)).toEqual([])
  expect(listNewPorts({ apps: { http: { http_port: 81, https_port: 444 } } }, true)).toEqual([81, 444])
  expect(planReload({ admin: { disabled: true } }).says).toMatch(/^restart/)
  expect(planReload(null).says).toMatch(/^reload/)
})

it("the console's tunnel leads to a container's host, whose port must be published", () => {
  const url = new URL('http://127.0.0.1:9860/')
  expect(adviseOnTunnel(url, 'north')).toMatch(/^From .* ssh -N -L 9860:127.0.0.1:9860 north$/)
  expect(adviseOnTunnel(url, null)).toMatch(/--adminport 0.0.0.0:9860.*:9860 <the container's host>$/s)
  expect(adviseOnTunnel(url, null, false)).not.toContain('--adminport')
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

it('refuses a node whose settings or public key are not all in hp.cfg', () =>
  withTempDir(join(tmpdir(), 'hp-service-'), async (root) => {
    const dir = join(root, 'node')
    await createContractDir(dir, { variables: { HP_P2P_CFG_RESTRICT: 'true' } })
    await expect(requireSettingsInFile(dir, {})).rejects.toThrow('a service would lack HP_P2P_CFG_RESTRICT')
    await expect(requireSettingsInFile(root, { seckeyfile: '/etc/key' })).rejects.toThrow('needs pubkey')
    await requireSettingsInFile(root, { seckeyfile: '/etc/key', pubkey: 'a'.repeat(64) })
  }))

it('refuses paths in hp.cfg that a service would not find', async () => {
  await requireVisiblePaths('/home/no-such-user/node', { binary: 'bin/app', sandboxpaths: ['/opt/jdk', '/homework'] })
  const lost = [
    { binary: '/opt/hp-node/bin/app' },
    { pubcert: '../cert.pem' },
    { seckeyfile: '/home/no-such-user/key' },
    { sandboxpaths: ['/home/no-such-user'] }
  ]
  for (const settings of lost)
    await expect(requireVisiblePaths('/opt/hp-node', settings)).rejects.toThrow('would not find')
})

it('moves no node of which a copy would leave a part, or its key, behind', () =>
  withTempDir(join(tmpdir(), 'hp-service-'), async (root) => {
    const dir = join(root, 'node')
    await createContractDir(dir)
    await link(join(dir, 'cfg/hp.cfg'), join(root, 'twin'))
    await expect(requireMovable(dir, serviceOf(dir))).rejects.toThrow('hp.cfg has a hard link')
    await rename(join(dir, 'hist'), join(root, 'hist'))
    await symlink('../hist', join(dir, 'hist'))
    await expect(requireMovable(dir, serviceOf(dir))).rejects.toThrow('node/hist is a link')
  }))

it("keeps credentials out of the backup's unit, and unencrypted backups on the machine", async () => {
  await expect(readBackupFlags({ copyTo: 'offsite,secret_access_key=x:bucket' })).rejects.toThrow(
    'put all else into /etc/hp-p2p/rclone.conf'
  )
  const settings = { recipients: [], copyTo: 'offsite:bucket', restic: false }
  await expect(requireRemote(settings)).rejects.toThrow('add --recipient')
  await expect(requireRemote({ ...settings, restic: true })).rejects.toThrow('give only one kind')
})
