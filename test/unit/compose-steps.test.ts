/** The guide's steps for Compose, with a stand-in for `docker`. test/long/containers runs them on the real engine. */
import { spawnSync } from 'node:child_process'
import { cpSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import { linesWith } from '../helpers/container-guide.ts'

it.for([
  ['nothing', 'node1 node2 node3 node4 all'],
  ['build', ''],
  ['exec node3 timeout 60 sh -c until hp-container ready; do sleep 1; done', ''],
  ['up --wait node1', 'node1'],
  ['up --wait node3', 'node1 node2 node3']
])('an upgrade in which "%s" fails replaces "%s"', ([failing, replaced]) => {
  const docker = `docker() { [ $2 != up ] || printf '%s ' \${4:-all}; [ "$*" != 'compose ${failing}' ]; }`
  const { stdout, status } = spawnSync('sh', ['-c', `${docker}\n${linesWith('compose build')}`], { encoding: 'utf8' })
  expect([stdout.trim(), status]).toEqual([replaced, failing === 'nothing' ? 0 : 1])
})

function checkOut() {
  const cwd = mkdtempSync(join(tmpdir(), 'hp-compose-'))
  onTestFinished(() => rmSync(cwd, { recursive: true }))
  cpSync('cfg/container/validators/setup.sh', join(cwd, 'setup.sh'))
  const setUp = () => spawnSync('sh', ['setup.sh', tmpdir()], { cwd, env: { PATH: process.env.PATH } }).status
  return { setUp, file: join(cwd, '.env') }
}

it('each new setup gets a name of its own, even at the same path', () => {
  const { setUp, file } = checkOut()
  const names = [1, 2].map(() => {
    rmSync(file, { force: true })
    expect(setUp()).toBe(0)
    return /^COMPOSE_PROJECT_NAME=(hp-p2p-[0-9a-f]{8})$/m.exec(readFileSync(file, 'utf8'))![1]
  })
  expect(names[0]).not.toBe(names[1])
})

it('an existing setup keeps its name', () => {
  const { setUp, file } = checkOut()
  writeFileSync(file, 'PROJECT=/project\n')
  expect(setUp()).toBe(1)
  expect(readFileSync(file, 'utf8')).toBe('PROJECT=/project\n')
})

it.each(['compose.yaml', 'validators/compose.yaml'])('%s has no name that checkouts could share', (file) => {
  expect(readFileSync(`cfg/container/${file}`, 'utf8')).toMatch(/^name: \$\{COMPOSE_PROJECT_NAME:\?.*\}$/m)
})
