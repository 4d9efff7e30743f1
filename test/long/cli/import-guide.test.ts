import { execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { runCli } from '../../helpers/cli.ts'
import { NEEDS_PYTHON } from '../../helpers/needs.ts'
import { MAIN } from '../../helpers/node-process.ts'
import { ProjectNetwork } from '../../helpers/project-network.ts'
import { findPython } from '../../helpers/python.ts'

const page = await readFile(new URL('../../../docs/data.md', import.meta.url), 'utf8')
const guide = page.split(/^## /m).find((section) => section.startsWith('Import a CSV file')) ?? ''
const codeIn = (language: string) => new RegExp(`\`\`\`${language}\n(.*?)\`\`\``, 's').exec(guide)?.[1] ?? ''

it('imports a CSV file as the guide says, and resumes without importing a row twice', NEEDS_PYTHON, async () => {
  const network = await ProjectNetwork.create()
  await writeFile(join(network.project, 'bin/contract.mjs'), codeIn('js'))
  const node = await network.start(await network.found('node'))
  const inFolder = (name: string) => join(network.dir, name)
  await writeFile(inFolder('rows.py'), codeIn('python'))
  const toLines = async (csv: string | Buffer) => {
    await writeFile(inFolder('members.csv'), csv)
    return execFileSync(findPython(), ['rows.py', 'members.csv'], { cwd: network.dir, encoding: 'utf8', stdio: 'pipe' })
  }
  const plain = Array.from({ length: 200 }, (_, index) => `${index + 10};Member ${index};m${index}@example.org;`)
  const rows = ['007;"Zoë ""Z""; Ltd\nBerlin";z@example.org;x', ';;;', '8;Bob;;', '007;Eve;e@example.org;', ...plain]
  const csv = ['\ufeffMembers;;;', '', 'ID;Name;Email;Notes', ...rows, ''].join('\r\n')
  await expect(toLines(Buffer.from(csv.slice(1), 'latin1'))).rejects.toThrow('save it as "CSV UTF-8"')
  const lines = await toLines(csv)
  expect(JSON.parse(lines.split('\n')[0] ?? '')).toEqual({
    id: '007',
    name: 'Zoë "Z"; Ltd\nBerlin',
    email: 'z@example.org'
  })

  expect(guide).toContain('--key admin.key --lines < members.jsonl')
  const args = ['client', node.userUrl, '--key', inFolder('admin.key'), '--lines', '--timeout', '60']
  const interrupted = spawn(process.execPath, [MAIN, ...args])
  interrupted.stdin.write(`${lines.split('\n').slice(0, 100).join('\n')}\n`)
  await once(interrupted.stdout, 'data')
  interrupted.kill('SIGKILL')

  const resumed = await runCli(args, undefined, lines)
  expect(resumed.code).toBe(3)
  expect(resumed.stdout.split('\n')).toEqual([
    '007 was imported before',
    'error: 8 needs an id, a name and an email address',
    'error: "007 is the id of Zoë \\"Z\\"; Ltd\\nBerlin"',
    ...plain.map((_, index) => expect.stringMatching(`^${index + 10} (is imported|was imported before)$`)),
    ''
  ])
  const corrected = await runCli(args, undefined, await toLines(csv.replace('Bob;', 'Bob;b@x').replace('007;E', '9;E')))
  expect([corrected.code, corrected.stdout.match(/.* is imported/g)]).toEqual([0, ['8 is imported', '9 is imported']])
})

it('tests roles with dev --once --user', { timeout: 300_000 }, async () => {
  const { project } = await ProjectNetwork.create()
  await writeFile(
    join(project, 'bin/contract.mjs'),
    `import { Refusal, serve } from './hp-contract.mjs'
serve(({ user }, { state }) => {
  if (state.get('owner', user) !== user) throw new Refusal('only the owner')
  state.set('owner', user)
  return user
})`
  )
  const input = 'claim\n/user bob\nclaim\n/user alice\nclaim\n'
  const { code, stdout, stderr } = await runCli(
    ['dev', project, '--once', '-n', '1', '--user', 'alice'],
    280_000,
    input
  )
  const alice = /the user alice has the key (\w+)/.exec(stderr)?.[1]
  expect({ code, stdout }).toEqual({ code: 3, stdout: `${alice}\nerror: only the owner\n${alice}\n` })
  expect(stderr).toContain('the contract refused 1 of 3 lines')
})
