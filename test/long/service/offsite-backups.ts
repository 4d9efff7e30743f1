/** The part of life.test.ts in which the service's backups leave the machine, with a real rclone, age and restic. */
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { beforeAll, expect, it } from 'vitest'
import type { Machine } from '../../helpers/machines.ts'
import { describeRemote, installTool, S3_KEY, serveS3 } from '../../helpers/s3.ts'
import { waitUntil } from '../../helpers/wait.ts'
import { expectRefusal, SETUP_MS, waitForSync } from './setup.ts'

const CONFIG = '/etc/hp-p2p/rclone.conf'
const INSTALL = 'sudo hp-p2p service install node'
const OFFSITE = '--recipients-file recipients.txt --copy-to offsite:bucket/north'
const NIGHT = 'sudo systemctl start hp-p2p-backup@node'
const PORT = 9000

/** Begins with a removed service, and ends with one. */
export function testOffsiteBackups(getMachine: () => Machine): void {
  let north: Machine
  const refuses = (command: string, words: string) => expectRefusal(north, command, words)
  const list = async (folder: string) => (await north.run(`sudo ls ${folder}`)).split('\n')
  const [listHere, listThere] = [() => list('/var/lib/hp-p2p-backups/node'), () => list('/srv/s3/bucket/north')]
  const saveRemote = (secret?: string) =>
    north.run(`echo '${describeRemote(PORT, secret)}' > remote; sudo install -D -m 600 remote ${CONFIG}`)

  beforeAll(async () => {
    north = getMachine()
    await north.receive(join(await installTool('rclone'), 'rclone'))
    await north.receive(join(await installTool('age'), 'age-keygen'))
    await north.run(`sudo mv /var/lib/hp-p2p/node .; sudo chown -R olga: node; sudo rm -r /var/lib/hp-p2p{,-backups}
      ./age-keygen -o key.txt; ./age-keygen -y key.txt > recipients.txt
      sudo mkdir -p /srv/s3/bucket; sudo systemd-run "$PWD/rclone" ${serveS3('/srv/s3', PORT).join(' ')}`)
    await waitUntil('S3', async () => (await north.run(`ss -Hltn sport ${PORT}`)) !== '')
  }, SETUP_MS)

  it('are not set up, and nothing is changed, while something is missing', async () => {
    await refuses(`${INSTALL} ${OFFSITE}`, 'sudo apt-get install rclone')
    await north.run('sudo install rclone /usr/local/bin')
    await refuses(`${INSTALL} ${OFFSITE}`, `sudo rclone config --config ${CONFIG}`)
    await saveRemote('wrong')
    await refuses(`${INSTALL} ${OFFSITE.replace('offsite:', 'other:')}`, 'has no remote "other"')
    await north.run('test -d node; test ! -e /var/lib/hp-p2p')
  })

  it('begin at once, so wrong credentials show at once', async () => {
    await refuses(`${INSTALL} ${OFFSITE}`, 'the node runs, but its backup has failed: `rclone lsjson` has failed')
    expect((await waitForSync(north)).backup).toMatchObject({ failure: null, copy: { last: null } })
    await saveRemote()
    expect(await north.run(INSTALL)).toMatch(/copy it to offsite:bucket\/north\n.*^ok +backup copy/ms)
    expect([await listThere(), await listHere()]).toEqual(Array(2).fill(Array(2).fill(expect.stringMatching(/\.age$/))))
  })

  it('keep their settings in an update, and their credentials from the node', async () => {
    expect(await north.run(INSTALL)).not.toContain('backup now')
    await north.run(NIGHT)
    expect(await listThere()).toHaveLength(3)
    const search = `sudo -u hp-p2p grep -rlsD skip ${S3_KEY.secret} /etc /run/credentials /var/lib/hp-p2p* || true`
    expect(await north.run(`cd /; ${search}`)).toBe('')
  })

  it('go on here while the credentials are gone', async () => {
    await north.run(`sudo rm ${CONFIG}`)
    await refuses(NIGHT, 'failed')
    expect(await north.run('sudo hp-p2p status')).toMatch(/^last copy .*\n +failed .* to offsite:bucket\/north/m)
    expect([(await listHere()).length, (await listThere()).length]).toEqual([4, 3])
    await saveRemote()
    await north.run(NIGHT)
    expect(await listThere()).toEqual(await listHere())
  })

  it('bring the node back on an empty machine', async () => {
    const { publicKey } = await waitForSync(north)
    const again = /`(sudo .*)` starts it again/.exec(await north.run('sudo hp-p2p service remove'))?.[1] ?? 'false'
    await north.run(`sudo rm -r /var/lib/hp-p2p/node /var/lib/hp-p2p-backups/node
      sudo rclone --config ${CONFIG} copy offsite:bucket/north/${(await listThere()).at(-1)} .
      sudo hp-p2p restore *.hpb.age node --identity key.txt; hp-p2p forget-votes node`)
    await north.run(again.replace('/var/lib/hp-p2p/node', 'node'))
    expect(await waitForSync(north)).toMatchObject({ publicKey })
    expect([(await listHere()).length, (await listThere()).length]).toEqual([1, 6])
  })

  it('stay on the machine again after a reset', async () => {
    expect(await north.run(`${INSTALL} --reset-backups`)).toMatch(/^note +backup copy/m)
    expect([(await listHere()).at(-1), (await listThere()).length]).toEqual([expect.stringMatching(/\.hpb$/), 6])
  })

  it('move into a restic repository, from which they restore', async () => {
    const file = '/etc/hp-p2p/restic.env'
    const alias = /alias hp-restic='(.*)'/.exec(readFileSync('docs/recovery.md', 'utf8'))?.[1]
    const restic = (words: string) => `${alias} ${words}`
    await refuses(`${INSTALL} --restic`, 'sudo apt-get install restic')
    await north.receive(join(await installTool('restic'), 'restic'))
    await north.run('sudo install restic /usr/local/bin')
    await refuses(`${INSTALL} --restic`, `${file} must set RESTIC_REPOSITORY and RESTIC_PASSWORD`)
    const lines = [
      `RESTIC_REPOSITORY=s3:http://127.0.0.1:${PORT}/bucket/restic`,
      // A shell reads the dollar sign, the comment and the line end differently.
      'RESTIC_PASSWORD="Tr0ub$dor" # in the safe\r',
      `AWS_ACCESS_KEY_ID=${S3_KEY.id}`,
      `AWS_SECRET_ACCESS_KEY=${S3_KEY.secret}`
    ]
    await north.run(`echo '${lines.join('\n')}' > settings; sudo install -m 600 settings ${file}; ${restic('init')}`)
    expect(await north.run(`${INSTALL} --restic`)).toMatch(/^ok +backup copy.*restic:s3:/m)
    expect(await north.run(INSTALL)).not.toContain('backup now')
    await north.run(NIGHT)
    expect(await list('/srv/s3/bucket/restic/snapshots')).toHaveLength(3)
    expect((await listHere()).filter((name) => name.endsWith('.hpb'))).toHaveLength(1)
    const restored = await north.run(`${restic('dump latest /node.hpb')} | hp-p2p restore - trial`)
    expect(restored).toContain((await waitForSync(north, 'node')).publicKey)
    await north.run('sudo hp-p2p service remove node')
  })
}
