/** The keys and destinations that operators give to `backup`, as they really write them. */
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { generateIdentity, identityToRecipient } from 'age-encryption'
import { expect, it } from 'vitest'
import { readIdentities, readRecipients } from '../../../../src/cli/operator/age-options.ts'
import { parseMountPoints } from '../../../../src/operator/backup/mounts.ts'
import { openDestination } from '../../../../src/operator/backup/rclone.ts'
import { makeDir } from '../../contract/helpers.ts'

const secret = await generateIdentity()
const key = await identityToRecipient(secret)
const KEY_FILE = `# created: 2026-01-05T10:00:00Z\n# public key: ${key}\n${secret}\n`

function save(content: string | Buffer): string[] {
  const path = join(makeDir(), 'keys.txt')
  writeFileSync(path, content)
  return [path]
}

it.each([
  ['comments and empty lines', `# Olga\n\n  ${key}  # in the safe\n${key}`],
  ['Notepad', `\ufeff# Olga\r\n${key}\r\n`],
  ['Notepad', Buffer.from(`\ufeff${key}\r\n`)],
  ['what age-keygen prints', `Public key: ${key}\n`]
])('reads recipients from a file with %s', async (_, content) => {
  expect(await readRecipients({ recipientsFile: save(content), recipient: [key] })).toEqual([key])
})

it.each([
  [KEY_FILE, 'line 3 of .* is a secret key'],
  [`${key}\n${key.slice(0, -1)}`, 'line 2 of .* is mistyped or cut short'],
  ['ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIO olga@laptop', 'is an SSH key'],
  ['# nobody yet\n', 'holds no age public key']
])('refuses the recipients file %#, and shows no secret', async (content, why) => {
  const { message } = (await readRecipients({ recipientsFile: save(content) }).catch((error) => error)) as Error
  expect([message, message.includes(secret.slice(20))]).toEqual([expect.stringMatching(why), false])
})

it.each([',', ' ', ', ', '\r\n'])('reads two recipients from one variable, with %j between', async (between) => {
  const other = await identityToRecipient(await generateIdentity())
  expect(await readRecipients({ recipient: [`${key}${between}${other}`] })).toEqual([key, other])
})

it('takes no empty variable for a recipient', async () => {
  await expect(readRecipients({ recipient: [''] })).rejects.toThrow('is not an age public key')
})

it('reads an identity, and says what another file is', async () => {
  const read = (identity: string[]) => readIdentities({ identity }, {})
  expect(await read(save(Buffer.from(`\ufeff${KEY_FILE.replaceAll('\n', '\r\n')}`)))).toEqual([secret])
  await expect(read(save(Buffer.from(KEY_FILE, 'utf16le')))).rejects.toThrow('save it as UTF-8')
  await expect(read(save(key))).rejects.toThrow('holds only a public key')
  await expect(read(save(secret.slice(0, -2)))).rejects.toThrow(
    /^line 1 of \S+ is not an age secret key \(.*cut short$/
  )
  await expect(read(save(Buffer.from('age-encryption.org/v1\n\xff', 'latin1')))).rejects.toThrow('is itself encrypted')
  await expect(read([secret])).rejects.toThrow('--identity takes the name of a file, and not the key itself')
})

it.each([
  ['offsite:bucket/shop', 'offsite:bucket/shop'],
  ['my drive:', 'my drive:'],
  [':s3,secret_access_key=abc,endpoint="http://s3.example:9000":bucket', ':s3:bucket']
])('names the destination %s without credentials', (text, name) => {
  expect(openDestination(text).name).toBe(name)
})

it.each(['', 'offsite', '/mnt/backups', './a:b', '--config:x', 's3://bucket'])(
  'takes %j for no destination',
  (text) => {
    expect(() => openDestination(text)).toThrow('a destination is REMOTE:PATH')
  }
)

it('reads the mount points of fstab', () => {
  const table =
    '# /dev/sdc /old ext4\nUUID=1\t/  ext4 defaults 0 1\n/swap none swap sw\n nas:/x /mnt/my\\040disk nfs\n\n'
  expect(parseMountPoints(table)).toEqual(['/', '/mnt/my disk'])
})
