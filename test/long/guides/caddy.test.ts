/** Real Caddy with the site of `service install` before a node, and the commands of the nightly backup. */
import { execFile, spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { copyFile, mkdir, readdir, readFile, rename, rm, symlink, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { beforeAll, describe, expect, it, vi } from 'vitest'
import { PACKAGE_DIR } from '../../../src/base/util/package.ts'
import { formatSite } from '../../../src/cli/service/caddy.ts'
import { CloseCode } from '../../../src/users/index.ts'
import { callCli } from '../../helpers/call-cli.ts'
import { onCleanup } from '../../helpers/cleanup.ts'
import { Cluster } from '../../helpers/cluster.ts'
import { NEEDS_LINUX, needs } from '../../helpers/needs.ts'
import { MAIN } from '../../helpers/node-process.ts'
import { findFreePort } from '../../helpers/ports.ts'
import { waitUntil } from '../../helpers/wait.ts'

const run = promisify(execFile)
const CONNECTIONS = 6
const CONTRACT = `import { serve } from './hp-contract.mjs'
serve(({ text, file }, { files, emit }) => {
  if (file) return file.id
  if (text.startsWith('file ')) return files.get(text.slice(5))
  emit('said', text)
  return text
}, { mayUpload: () => true })`

/** It runs in a process of its own, because Node.js takes another certificate authority only at its start. */
const USERS = `import { once } from 'node:events'
import WebSocket from 'ws'
import { HotPocketClient } from './dist/library/client.js'
const [origin, limit] = process.argv.slice(1)
const url = origin.replace('https', 'wss')
const client = await HotPocketClient.connect(url)
const events = await fetch(origin + '/v1/events?topics=said')
const answers = [await client.request('by socket'), await (await fetch(origin + '/v1/request', { method: 'POST', body: 'by http' })).text()]
let streamed = ''
for await (const chunk of events.body) if ((streamed += Buffer.from(chunk)).includes('by http')) break
const bytes = Buffer.alloc(7_000_000, 'upload')
const id = await client.upload(new Blob([bytes]), 'keep')
const isWhole = bytes.equals(Buffer.from(await (await fetch(await client.link('file ' + id))).arrayBuffer()))
await client.close()

const enter = async (localAddress, claimed) => {
  const socket = new WebSocket(url, { localAddress, family: 4, headers: { 'X-Forwarded-For': claimed } })
  return await Promise.race([once(socket, 'message').then(() => 'in'), once(socket, 'close').then(([code]) => code)])
}
// Each user claims another address, which must not help.
const crowd = Array.from({ length: Number(limit) + 1 }, (_, index) => enter('127.0.0.2', '127.0.1.' + index))
const entries = [(await Promise.all(crowd)).filter((entry) => entry !== 'in'), await enter('127.0.0.3', '127.0.0.2')]
console.log(JSON.stringify({ answers, hasEvents: streamed.includes('by socket'), isWhole, entries }))
process.exit()`

describe('a node as `service install` leaves it', NEEDS_LINUX, () => {
  let cluster: Cluster
  beforeAll(async () => {
    const limits = { pubmaxaddrconns: CONNECTIONS, readtimeout: 60_000 }
    const config = { pubproxies: ['127.0.0.1'], reads: 'on', ...limits }
    cluster = await Cluster.create({ nodes: 1, contract: 'switch.sh', config })
    const bin = join(cluster.node(0).dir, 'bin')
    await writeFile(join(bin, 'contract.mjs'), CONTRACT)
    await copyFile(join(PACKAGE_DIR, 'dist/sdk/contract.js'), join(bin, 'hp-contract.mjs'))
    await writeFile(join(bin, 'command'), 'exec node bin/contract.mjs\n')
    vi.stubEnv('HP_P2P_SERVICE', 'mynode')
    await cluster.startAll().finally(() => vi.unstubAllEnvs())
  })

  it(
    'serves sockets, events and files through Caddy, and knows its users apart',
    needs('caddy', spawnSync('caddy', ['version']).status === 0),
    async () => {
      const host = `localhost:${await findFreePort()}`
      const site = formatSite(host, 'mynode', {
        port: Number(new URL(cluster.node(0).userUrl).port),
        tls: null
      })
      // Caddy then signs its own certificate, changes nothing on this machine, and listens on that port of the loopback alone.
      const options = [
        'admin off',
        'local_certs',
        'skip_install_trust',
        'auto_https disable_redirects',
        'default_bind 127.0.0.1'
      ]
      const home = join(cluster.dir, 'caddy')
      await mkdir(home)
      await writeFile(join(home, 'Caddyfile'), `{\n${options.join('\n')}\n}\n${site}`)
      const caddy = spawn('caddy', ['run'], { cwd: home, env: { PATH: process.env.PATH, HOME: home }, stdio: 'ignore' })
      const ended = once(caddy, 'exit')
      onCleanup(async () => void (caddy.kill('SIGKILL') && (await ended)))
      const authority = join(home, '.local/share/caddy/pki/authorities/local/root.crt')
      const curl = ['--noproxy', '*', '--cacert', authority, `https://${host}/`]
      await waitUntil('the certificate', () => run('curl', curl).then(Boolean, () => false))

      const args = ['--input-type=module', '-e', USERS, `https://${host}`, String(CONNECTIONS)]
      const { stdout } = await run(process.execPath, args, {
        cwd: PACKAGE_DIR,
        env: { NODE_EXTRA_CA_CERTS: authority }
      })
      expect(JSON.parse(stdout)).toEqual({
        answers: ['by socket', 'by http'],
        hasEvents: true,
        isWhole: true,
        entries: [[CloseCode.tooManyFromAddress], 'in']
      })
    }
  )

  it('is backed up by the commands of the unit, which keep 14 backups, and all after a failure', async () => {
    const root = join(cluster.dir, 'lib')
    const [nodes, cwd] = [join(root, 'hp-p2p'), join(root, 'hp-p2p-backups/mynode')]
    for (const folder of [nodes, cwd]) await mkdir(folder, { recursive: true })
    await symlink(cluster.node(0).dir, join(nodes, 'mynode'))
    const unit = await readFile(join(PACKAGE_DIR, 'cfg/hp-p2p-backup@.service'), 'utf8')
    const specifiers: Record<string, string> = { '%S': root, '%i': 'mynode' }
    const backUp = async () => {
      for (const [, script = ''] of unit.matchAll(/^ExecStart=\/usr\/bin\/env (.*)$/gm)) {
        const command = script.replace(/%./g, (word) => specifiers[word] ?? word)
        await run('sh', ['-c', command.replace(/^hp-p2p /, `"${process.execPath}" "${MAIN}" `)], { cwd })
      }
    }
    const listBackups = async () => (await readdir(cwd)).filter((name) => name.endsWith('.hpb')).sort()
    await backUp()
    const [first = ''] = await listBackups()
    const old = Array.from({ length: 14 }, (_, day) => first.replace(/^\d{8}/, `200001${day + 10}`))
    for (const name of old) await copyFile(join(cwd, first), join(cwd, name))
    await rm(join(cwd, first))

    await backUp()
    const kept = await listBackups()
    expect(kept.slice(0, -1)).toEqual(old.slice(1))
    expect(await callCli(['restore', join(cwd, kept.at(-1) ?? ''), join(root, 'restored')])).toMatchObject({ code: 0 })
    await rename(join(nodes, 'mynode'), join(nodes, 'gone'))
    await expect(backUp()).rejects.toThrow()
    expect(await listBackups()).toEqual(kept)
  })
})
