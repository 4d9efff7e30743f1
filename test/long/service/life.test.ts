/**
 * "Manage a service" of docs/deployment.md, and what can go wrong there, on one machine with a real systemd.
 * Each test goes on where the one before it has ended.
 */
import { mkdir, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { beforeAll, beforeEach, describe, expect, it } from 'vitest'
import { VERSION } from '../../../src/base/util/package.ts'
import { makeTempDir } from '../../helpers/cluster.ts'
import { type Machine, NEEDS_MACHINES } from '../../helpers/machines.ts'
import { buildRelease, PREVIOUS_RELEASE } from '../../helpers/old-release.ts'
import { run } from '../../helpers/pack.ts'
import { failAfterFailure } from '../../helpers/scenario.ts'
import { waitUntil } from '../../helpers/wait.ts'
import { testOffsiteBackups } from './offsite-backups.ts'
import { restoreLastNight } from './restore.ts'
import { expectRefusal, fetchHttps, SETUP_MS, startMachines, waitForSync } from './setup.ts'

const DIR = '/var/lib/hp-p2p/node'
const UNIT = '/etc/systemd/system/hp-p2p@node.service'
const INSTALL = 'sudo hp-p2p service install node --domain north.orders.example'
const INSTALL_PACKAGE = 'sudo npm install --global ./hp-p2p-*.tgz'
const SERVER = `const fs = require('node:fs')
require('node:http').createServer((request, response) => {
  if (request.method !== 'POST') return response.end('first')
  fs.appendFileSync('count', 'x')
  const seesKey = ['../cfg/hp.cfg', '${DIR}/cfg/hp.cfg'].some(fs.existsSync)
  response.end(JSON.stringify({ count: fs.statSync('count').size, seesKey }))
}).listen(process.env.PORT, '127.0.0.1')`
const CONTRACT = {
  name: 'app',
  adapter: 'http',
  binary: 'node',
  binargs: ['bin/server.cjs'],
  build: ['sh', '-c', 'grep -E "^(Uid|Gid|Groups|CapPrm)" /proc/self/status > builder']
}

describe('a service', { ...NEEDS_MACHINES, timeout: 600_000 }, () => {
  let north: Machine
  let count = 0
  const expectNextCount = async () =>
    expect(JSON.parse(await fetchHttps(north, '/', '-d x'))).toEqual({ count: ++count, seesKey: false })
  const refuses = (command: string, words: string) => expectRefusal(north, command, words)
  const listKeys = () => north.run('sudo find /home /var/lib -name hp.cfg')
  const mainPid = () => north.run('systemctl show --value -p MainPID hp-p2p@node')

  beforeAll(async () => {
    north = (await startMachines('north'))[0] as Machine
    const app = join(await makeTempDir(), 'app')
    await mkdir(join(app, 'bin'), { recursive: true })
    await writeFile(join(app, 'bin/server.cjs'), SERVER)
    await writeFile(join(app, 'contract.json'), JSON.stringify(CONTRACT))
    await north.receive(app)
    await north.run(`${INSTALL_PACKAGE}; hp-p2p new node --binary app`)
  }, SETUP_MS)

  beforeEach(failAfterFailure)

  it('changes nothing in a dry run, or if something stands in the way', async () => {
    const look = () => north.run("sudo find /etc /var/lib node -type f -printf '%p %T@ %u\\n' | sort | sha256sum")
    const before = await look()
    expect(await north.run(`${INSTALL} --dry-run`)).toContain(`move /home/olga/node to ${DIR}`)
    await refuses('hp-p2p service install node', 'put `sudo` before it')
    await north.run('sudo mv /usr/bin/{bwrap,caddy} /opt')
    await refuses(INSTALL, '`sudo apt-get install bubblewrap caddy`')
    await north.run(`sudo mv /opt/{bwrap,caddy} /usr/bin; echo mine | sudo tee ${UNIT}`)
    await refuses(INSTALL, `${UNIT} was written or edited by somebody else`)
    await north.run(`sudo rm ${UNIT}; cp /usr/local/bin/node own-node`)
    await refuses('sudo ./own-node /usr/local/bin/hp-p2p service install node', 'install Node.js for all users')
    expect(await look()).toBe(before)
  })

  it('moves no node with a mount or a low port, and none to a full disk', async () => {
    await north.run("mkdir 'node/a b'; sudo mount -t tmpfs disk 'node/a b'")
    await refuses(INSTALL, 'node/a b is a mount point')
    await north.run("sudo umount 'node/a b'; rmdir 'node/a b'; sed -i.old 's/: 8080/: 81/' node/cfg/hp.cfg")
    await refuses(INSTALL, 'may not open port 81')
    await north.run('mv node/cfg/hp.cfg{.old,}; sudo mount --mkdir -t tmpfs -o size=16k,mode=700 disk /var/lib/hp-p2p')
    await refuses(INSTALL, 'a copy of the node')
    await north.run('sudo umount /var/lib/hp-p2p; sudo rmdir /var/lib/hp-p2p')
    expect(await listKeys()).toBe('/home/olga/node/cfg/hp.cfg')
  })

  it('moves no node if another web server has the ports of Caddy', async () => {
    const server = `node -e "require('net').createServer().listen(443)"`
    await north.run(`sudo systemd-run --unit=web ${server}`)
    await waitUntil('that server', async () => (await north.run('ss -Hltn sport 443')) !== '')
    await refuses(INSTALL, 'Caddy needs port 443')
    await north.run('sudo systemctl stop caddy')
    await refuses(INSTALL, 'a sample for nginx')
    await north.run('sudo systemctl stop web; sudo systemctl start caddy')
    expect(await listKeys()).toBe('/home/olga/node/cfg/hp.cfg')
  })

  it('takes no node that still runs', async () => {
    await north.run('hp-p2p run node > run.log 2>&1 &')
    await waitForSync(north, 'node')
    await refuses(INSTALL, 'stop it with `hp-p2p stop`')
    await north.run('hp-p2p stop node; cp -a node /tmp/twin')
  })

  it('runs an adapted server in the sandbox, under the hardened unit and behind Caddy', async () => {
    const printed = await north.run(`umask 077; ${INSTALL}`)
    expect(printed).toMatch(/^ok +sandbox +bubblewrap/m)
    expect(printed).not.toContain('agreed world')
    expect(printed).toMatch(/^ok +domain/m)
    expect(printed).toMatch(/^ok +backup +the last backup succeeded/m)
    expect(await north.run(`cat /proc/${await mainPid()}/status`)).toMatch(
      /CapBnd:\t0+\n.*NoNewPrivs:\t1\nSeccomp:\t2/s
    )
    expect(await north.run("ss -Hltn sport 8080 | awk '{print $4}'")).toBe('127.0.0.1:8080')
    expect(await listKeys()).toBe(`${DIR}/cfg/hp.cfg`)
    expect(JSON.parse(await north.run(`sudo cat ${DIR}/cfg/hp.cfg`)).pubproxies).toEqual(['127.0.0.1'])
    await expectNextCount()
    expect(await north.run('curl -sI http://north.orders.example')).toContain('Location: https://north.orders.example/')
    await refuses('sudo hp-p2p service install /tmp/twin', 'has the same key')
  })

  it('takes commands under sudo, and builds as the owner of the project', async () => {
    await refuses('hp-p2p status', 'put `sudo` before the command')
    await north.run('sudo hp-p2p status node')
    await refuses('sudo hp-p2p rekey node', `a service in ${DIR}: name that path`)
    await refuses('sudo hp-p2p run', 'systemctl start hp-p2p@node')
    await north.run('sudo hp-p2p peers; sudo hp-p2p logs; sudo hp-p2p query --files')
    await north.run('sed -i s/first/second/ app/bin/server.cjs; rm app/builder; sudo usermod -aG staff olga')
    expect(await north.run('sudo hp-p2p deploy app --dry-run')).toContain("ran on a copy of this node's state")
    await north.run('cd app; sudo hp-p2p deploy . --wait')
    expect(await north.run('cat app/builder')).toMatch(
      /^Uid:(\t1000){4}\nGid:(\t1000){4}\nGroups:\t50 1000 ?\nCapPrm:\t0+$/
    )
    await expectNextCount()
    await waitUntil('the new program', async () => (await fetchHttps(north, '/')) === 'second')
  })

  it('never replays the contract as root', async () => {
    await refuses('sudo hp-p2p replay --keep kept', 'cannot write to /home/olga')
    await refuses('sudo hp-p2p replay --state app', 'cannot read /home/olga/app')
    await north.run('sudo hp-p2p replay --keep /tmp/kept')
    expect(await north.run('sudo hp-p2p replay --keep /var/tmp/kept')).not.toContain('without a sandbox')
    expect(await north.run('sudo find /tmp/kept ! -user hp-p2p')).toBe('')
  })

  it("writes and reads the operator's files, which the service cannot see", async () => {
    expect(await north.run('sudo hp-p2p backup node.hpb')).toContain('/home/olga/node.hpb')
    await refuses('sudo hp-p2p backup node.hpb', 'already exists')
    await refuses('sudo hp-p2p backup /tmp --keep 3', '/var/lib/hp-p2p-backups/node')
    await north.run('hp-p2p restore node.hpb /tmp/restored; sudo hp-p2p backup - > piped.hpb; test -s piped.hpb')
    await north.run('mv /tmp/restored spare')
    await refuses('sudo hp-p2p status', 'works on /home/olga/spare, and not on the service')
    await north.run('rm -r spare')
    await north.run('sudo hp-p2p ledger export /tmp/ledgers; mv /tmp/ledgers .')
    expect(await north.run('sudo hp-p2p stop')).toContain('starts again at boot')
    await north.run('sudo hp-p2p ledger import ledgers; sudo hp-p2p ledger verify')
    expect(await north.attempt('systemctl is-active hp-p2p@node')).toMatchObject({ output: 'inactive' })
    expect(await north.run('sudo find /var/lib/hp-p2p ! -user hp-p2p')).toBe('')
  })

  it('comes back after a reboot, and after a kill', async () => {
    await north.halt('shutdown')
    await north.boot()
    await expectNextCount()
    const pid = await mainPid()
    await north.run(`sudo sh -c 'kill -9 ${pid}'`)
    await waitUntil('the restart', async () => !['0', pid].includes(await mainPid()))
    await expectNextCount()
  })

  it('is backed up by its timer, which makes up for a missed night, and is restored as the manual says', async () => {
    const stamp = '/var/lib/systemd/timers/stamp-hp-p2p-backup@node.timer'
    const dropIns = '/etc/systemd/system/hp-p2p-backup@node.timer.d'
    await north.run(`sudo mkdir ${dropIns}; printf '[Timer]\\nRandomizedDelaySec=0\\n' | sudo tee ${dropIns}/now.conf`)
    await north.run(`sudo touch -d '2 days ago' ${stamp}; sudo find /var/lib/hp-p2p-backups -name '*.hpb' -delete`)
    await north.halt('shutdown')
    await north.boot()
    const find = async () => (await north.run("sudo find /var/lib/hp-p2p-backups -name '*.hpb'")) || null
    await waitUntil('the backup', find, {
      everyMs: 1000,
      describe: () => north.run("sudo journalctl -b -u 'hp-p2p*'")
    })
    // A backup's last ledger may run only after the restore, so only a running node shows that no write is lost.
    await restoreLastNight(north)
    await expectNextCount()
    const owners =
      "{ grep -ls 'server[.]cjs' /proc/[0-9]*/cmdline || true; } | xargs dirname | { xargs stat -c %U 2>&- || true; } | sort -u"
    expect(await north.run(owners)).toBe('hp-p2p')
    await north.run('sudo rm -r /var/lib/hp-p2p-old-node')
  })

  it("leaves Caddy's settings as they were if it refuses a site", async () => {
    await north.run("printf 'www.orders.example {\\n respond mine\\n}\\n' | sudo tee -a /etc/caddy/Caddyfile")
    const look = () => north.run('cat /etc/caddy/Caddyfile /etc/caddy/hp-p2p/*')
    const before = await look()
    await refuses('sudo hp-p2p service install node --domain www.orders.example', 'ambiguous site definition')
    expect(await look()).toBe(before)
    await expectNextCount()
  })

  it("serves a new domain although Caddy's admin API is off", async () => {
    await north.run("sudo sed -i.old '1a admin off' /etc/caddy/Caddyfile; sudo systemctl restart caddy")
    await north.run(`sudo hp-p2p service remove node; ${INSTALL}`)
    await expectNextCount()
    await refuses('sudo hp-p2p service install node --domain www.orders.example', 'ambiguous site definition')
    await expectNextCount()
    await north.run('sudo mv /etc/caddy/Caddyfile{.old,}; sudo systemctl restart caddy')
  })

  it('keeps its Node.js in an update, until the operator chooses another', async () => {
    const findNode = async () => north.run(`sudo readlink /proc/${await mainPid()}/exe`)
    await north.run('sudo install -D /usr/local/bin/node /opt/next/bin/node')
    const changed = await north.run('sudo env PATH="/opt/next/bin:$PATH" hp-p2p service install node')
    expect(changed).toContain('changes its Node.js, from /usr/local/bin/node to /opt/next/bin/node')
    await north.run('sudo hp-p2p service install node')
    expect(await findNode()).toBe('/opt/next/bin/node')
    await north.run(/`(sudo .*)` starts it again/.exec(await north.run('sudo hp-p2p service remove'))?.[1] ?? 'false')
    expect(await findNode()).toBe('/opt/next/bin/node')
    await refuses(`${INSTALL} --node /opt/next`, '--node takes the path of a program')
    await north.run(`${INSTALL} --node /usr/local/bin/node`)
    expect(await findNode()).toBe('/usr/local/bin/node')
  })

  it('shows a backup that could not start, and mends an update under a strict umask', async () => {
    await north.run(`umask 077; ${INSTALL_PACKAGE}`)
    await refuses('sudo systemctl start hp-p2p-backup@node', 'failed')
    expect(await north.run('sudo hp-p2p status')).toContain('the nightly backup did not start')
    await north.run('umask 077; sudo hp-p2p service install node; sudo systemctl start hp-p2p-backup@node')
    expect(await north.run('sudo hp-p2p doctor')).toMatch(/^ok +backup/m)
    await expectNextCount()
  })

  it("never leads one network's domain to another", async () => {
    const setPorts = (name: string, ports: string) =>
      north.run(`sudo sed -i -E '${ports}' /var/lib/hp-p2p/${name}/cfg/hp.cfg`)
    await north.run('hp-p2p new shop --binary app; sudo systemctl stop hp-p2p@node')
    await refuses('sudo hp-p2p service install shop', 'change "peerport": 22860 and "pubport": 8080')
    await north.run("sed -i 's/: 8080/: 8090/; s/: 22860/: 22861/' shop/cfg/hp.cfg; sudo hp-p2p service install shop")

    // The services swap their ports, and Caddy is not told.
    await setPorts('shop', 's/: 8090/: 8080/')
    await setPorts('node', 's/: 8080/: 8090/')
    await north.run('sudo systemctl restart hp-p2p@shop hp-p2p@node')
    for (const dir of [DIR, '/var/lib/hp-p2p/shop']) await waitForSync(north, dir)
    const curl = 'curl -ks -d x https://north.orders.example/'
    expect(JSON.parse(await north.run(curl))).toMatchObject({ error: 'misdirected', effect: 'refused' })
    await refuses(`sudo hp-p2p doctor ${DIR}`, 'to 127.0.0.1:8080, but hp.cfg names 127.0.0.1:8090')
    await north.run('sudo hp-p2p service install node')
    await expectNextCount()

    await north.run('sudo hp-p2p service remove shop; sudo rm -r /var/lib/hp-p2p/shop')
    await setPorts('node', 's/: 8090/: 8080/')
  })

  it('shows the log of a node that does not start, and can be repeated', async () => {
    await north.run(`sudo sed -i 's/"pubport": 8080/"pubport": 2019/' ${DIR}/cfg/hp.cfg`)
    await refuses(INSTALL, 'is taken by another program')
    await north.run(`sudo sed -i 's/"pubport": 2019/"pubport": 8088/' ${DIR}/cfg/hp.cfg`)
    await north.run('sudo hp-p2p service install node')
    await expectNextCount()
  })

  it('keeps the data when it is removed, and finishes an interrupted move', async () => {
    expect(await north.run('sudo hp-p2p service remove')).toContain(`install ${DIR} --domain north.orders.example`)
    await north.run('sudo hp-p2p service remove node')
    expect(await north.run("find /etc/systemd /etc/caddy ! -type d -name '*node.*'")).toBe('')
    expect(await mainPid()).toBe('0')
    // Its owner cannot delete this folder, so the move fails halfway through deleting the original.
    await north.run(`sudo mv ${DIR} .; sudo chown -R olga: node; sudo mkdir -p node/notes/old`)
    await refuses(INSTALL, 'node/notes/old')
    expect(await listKeys()).toBe(`${DIR}/cfg/hp.cfg`)
    await refuses('hp-p2p run node', 'was interrupted')
    expect(await north.run(`sudo rm -r node/notes; ${INSTALL}; test ! -e node`)).toContain('finish moving')
    await expectNextCount()
  })

  it('takes over a node that the operator has moved into place', async () => {
    await north.run(`sudo hp-p2p service remove; sudo chown -R olga: ${DIR}; sudo chown root: ${DIR}; ${INSTALL}`)
    await expectNextCount()
    await north.run('sudo hp-p2p service remove')
  })

  describe('has backups that', () => testOffsiteBackups(() => north))

  it('updates a service that the previous release has installed', async () => {
    const dir = '/var/lib/hp-p2p/shop'
    const { commit } = PREVIOUS_RELEASE
    const previous = join(await makeTempDir(), 'previous')
    buildRelease(commit, previous)
    await run('.', 'sh', '-c', `git archive ${commit} cfg | tar -xC ${previous}`)
    await north.receive(previous)
    const installPrevious = 'sudo cp -r previous/{dist,cfg,package.json} /usr/local/lib/node_modules/hp-p2p'
    await north.run(`${installPrevious}; hp-p2p new shop --binary app --closed; ${INSTALL.replace('node', 'shop')}`)
    const { publicKey } = await waitForSync(north, dir)
    count = 0
    await expectNextCount()

    const backUp = 'sudo systemctl start hp-p2p-backup@shop'
    // The night may come before the operator has restarted the service.
    await north.run(`${backUp}; ${INSTALL_PACKAGE}; ${backUp}; sudo hp-p2p status ${dir}`)
    expect(await north.run('sudo hp-p2p service install shop')).toMatch(/^ok +domain /m)
    expect(await waitForSync(north, dir)).toMatchObject({ publicKey, version: VERSION })
    await expectNextCount()
    // A lone validator has now raised its wire version, so the previous release cannot take over again.
    await north.run(backUp)
  })
})
