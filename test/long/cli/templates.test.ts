import { execFile, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdir, readFile, rename, symlink, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { describe, expect, it } from 'vitest'
import { PACKAGE_DIR } from '../../../src/base/util/package.ts'
import { shellWord } from '../../../src/base/util/shell-word.ts'
import { TEMPLATES, type TemplateName } from '../../../src/cli/project/templates.ts'
import { HAS_BROWSER, openPage } from '../../helpers/browser.ts'
import { onCleanup } from '../../helpers/cleanup.ts'
import { makeTempDir } from '../../helpers/cluster.ts'
import { findFreeRow } from '../../helpers/ports.ts'
import { executeOnce, needsLanguage } from '../../helpers/projects.ts'
import { readSample } from '../../helpers/samples.ts'
import { PATIENCE_MS, waitUntil } from '../../helpers/wait.ts'

const root = await makeTempDir()
const env = {
  ...process.env,
  PATH: `${join(root, 'path')}:${process.env.PATH}`,
  PACKAGE_DIR,
  npm_config_update_notifier: 'false'
}

async function shell(command: string, cwd = root): Promise<string> {
  const running = promisify(execFile)('sh', ['-ec', command], { cwd, env })
  running.child.stdin?.end()
  const { stdout } = await running.catch((error: Error & { stdout: string }) => {
    throw new Error(error.message + error.stdout)
  })
  return stdout
}

/** Installs `hp-p2p` from a packed tarball, so that the projects get only what the package ships. */
async function installPackage(): Promise<void> {
  const { scripts: _, ...manifest } = JSON.parse(await readFile(join(PACKAGE_DIR, 'package.json'), 'utf8'))
  // A copy without scripts is packed, because `prepare` would rebuild the program under the other tests.
  await shell(
    `mkdir copy path; tar -cC "$PACKAGE_DIR" LICENSE templates dist/sdk dist/library dist/native dist/cli dist/program/main.cjs dist/program/hp-client.js dist/program/hp-seal.js .gitignore | tar -xC copy`
  )
  await writeFile(join(root, 'copy/package.json'), JSON.stringify(manifest))
  await shell('tar -xf "$(npm pack --silent ./copy)"')
  await symlink(join(PACKAGE_DIR, 'node_modules'), join(root, 'package/node_modules'))
  const command = ['#!/bin/sh', `exec node ${shellWord(join(root, 'package', manifest.bin['hp-p2p']))} "$@"`]
  await writeFile(join(root, 'path/hp-p2p'), command.join('\n'), { mode: 0o755 })
}
await installPackage()

async function startDev(project: string, ...args: string[]) {
  const child = spawn('hp-p2p', ['dev', '--base-port', String(await findFreeRow(40)), ...args], { cwd: project, env })
  const ended = once(child, 'close')
  const unread = { stdout: '', stderr: '' }
  for (const name of ['stdout', 'stderr'] as const)
    child[name].on('data', (chunk) => {
      unread[name] += chunk
    })
  const expectLine = async (stream: keyof typeof unread, pattern: RegExp): Promise<string> => {
    const options = { timeoutMs: 2 * PATIENCE_MS, describe: () => unread.stdout + unread.stderr }
    const [found] = await waitUntil(String(pattern), () => pattern.exec(unread[stream]), options)
    unread[stream] = unread[stream].replace(pattern, '')
    return found
  }
  const stop = async () => {
    child.kill('SIGINT')
    expect(await ended).toEqual([0, null])
  }
  onCleanup(stop)
  await expectLine('stdout', /Saved edits/)
  const say = (line: string, answer: string) => {
    child.stdin.write(`${line}\n`)
    return expectLine('stdout', new RegExp(`^${answer}\n`, 'm'))
  }
  return { expectLine, say, stop }
}

/** Saves in one step, so that `dev` sees exactly one edit. */
async function save(path: string, text: string): Promise<void> {
  await writeFile(`${path}~`, text)
  await rename(`${path}~`, path)
}

describe('a project from the packed package', { timeout: 600_000 }, () => {
  // The template `web` has the library and the build of `typescript`, and web-application.test.ts runs it.
  for (const language of Object.keys(TEMPLATES).filter((name) => name !== 'web') as TemplateName[]) {
    const needed = needsLanguage(language)
    it(`in ${language} passes its own commands, and frames alike`, needed, async () => {
      const project = join(root, `My ${language}`)
      await shell(`hp-p2p init 'My ${language}' --template ${language}`)
      const read = (name: string) => readFile(join(project, name), 'utf8')
      expect(await read('.gitignore')).toContain('.devnet')
      const [dev, ...commands] = (await read('README.md')).match(/(?<=^ {4}).+/gm) ?? []
      expect([dev, commands.length]).toEqual(['hp-p2p dev', 2])
      for (const command of commands) await shell(command, project)
      // A debugger under `replay` has only the deployed bin/.
      if (language === 'typescript')
        expect(JSON.parse(await read('bin/contract.mjs.map')).sourcesContent).toContain(await read('src/contract.ts'))

      const { binary, binargs } = JSON.parse(await read('contract.json'))
      const argv = [binary, ...binargs].map((word: string) => (word.startsWith('bin/') ? join(project, word) : word))
      const run = async (inputs: string[], readOnly?: boolean) =>
        (
          await executeOnce(
            argv,
            inputs.map((input) => input.replaceAll('#', '\x1e')),
            readOnly
          )
        ).map((output) => output.replaceAll('\x1e', '#').replaceAll(' json ', ' text '))
      expect(
        await run([
          '##a request \\x\n#b request \\\n#c request add 9',
          '',
          'add 1\r\n\nget#d request add 2\n#e confirm get\n'
        ])
      ).toEqual([
        [...'-abc'].map((id) => `#${id} error malformed frame\n`).join(''),
        '',
        '1\n1\n#d text 3\n#e confirm get\n#e text 3\n'
      ])
      expect(await run(['get\n', 'add 1\n'], true)).toEqual([
        '#- text 0\n',
        '#- error a read cannot change the state\n'
      ])
    })
  }

  it('becomes the program of a new node', async () => {
    await shell('hp-p2p init hello; hp-p2p new node1 --binary hello')
    // That file comes from "privateevents" in contract.json.
    expect(await shell('diff -r hello/bin node1/bin || true')).toBe('Only in node1/bin: hp-private-events\n')
    expect(await shell('cat node1/cfg/hp.cfg')).toContain('bin/contract.mjs')
  })

  it('refuses a second page, which the build of the first would delete', async () => {
    await expect(shell('hp-p2p init paged --template web --with-client')).rejects.toThrow('already has a page')
  })

  it('overwrites no file', async () => {
    await mkdir(join(root, 'taken'))
    await writeFile(join(root, 'taken/README.md'), 'mine')
    await expect(shell('hp-p2p init taken')).rejects.toThrow('already has README.md')
    expect(await shell('ls -A taken; cat taken/README.md')).toBe('README.md\nmine')
  })
})

describe('dev', { timeout: 600_000 }, () => {
  it('serves the page, shows tracebacks, and puts each edit on four nodes', async () => {
    await shell('hp-p2p init edited --with-client')
    const source = join(root, 'edited/bin/contract.mjs')
    const dev = await startDev(join(root, 'edited'))
    await dev.say('add 2', '2')
    await dev.expectLine('stderr', /^node[\d,]+ \| \w{8} adds 2$/m)
    await save(source, 'throw new Error("broken")')
    await dev.expectLine('stderr', /^node[\d,]+ \| +at .*edited\/bin\/contract\.mjs:1/m)
    await dev.expectLine('stderr', /the contract fails.*exit code 1; the old program keeps running/)
    await dev.say('add 1', '3')
    await save(source, await readSample('README.md', 'A first contract'))
    await dev.expectLine('stderr', /the new program runs/)
    await dev.say('Ada', 'Hello Ada, you are visitor 1')
    if (!HAS_BROWSER) return

    const { page, errors } = await openPage()
    await page.goto(await dev.expectLine('stdout', /http:\S+/))
    await page.getByLabel('Message').fill('<b>Bob</b>')
    await page.getByRole('button', { name: 'Send' }).click()
    await page.getByText('Hello <b>Bob</b>, you are visitor 2').waitFor()
    await page.getByRole('button', { name: 'Read' }).click()
    await page.getByText('a read cannot change the state').waitFor()
    const readUser = async () => (await page.getByText('Connected to').textContent())?.split(' as ')[1]
    const user = await readUser()

    // A request gets no answer, so the user sends it again, and reloads. It must run once.
    await page.evaluate(() => void Object.assign(WebSocket.prototype, { send() {} }))
    await page.getByLabel('Message').fill('Cleo')
    await page.getByRole('button', { name: 'Send' }).click()
    await page.getByText('Waiting for the network').waitFor()
    await page.getByLabel('Message').press('Enter')
    await waitUntil('the ticket', () => page.evaluate(() => Object.keys(localStorage).join().includes('ticket/')))
    await page.reload()
    expect(await readUser()).toBe(user)
    await page.getByText('Hello Cleo, you are visitor 3').waitFor()
    await dev.say('Dan', 'Hello Dan, you are visitor 4')

    await page.getByText('Show the recovery phrase').click()
    const phrase = String(await page.getByText(/^(\w+ ){23}\w+$/).textContent())
    await page.evaluate(() => localStorage.clear())
    await page.reload()
    const stranger = await readUser()
    const restore = async (typed: string) => {
      await page.getByLabel('Recovery phrase').fill(typed)
      await page.getByRole('button', { name: 'Restore' }).click()
    }
    await restore(phrase.replace(/\w+/, 'xyzzy'))
    await page.getByRole('alert').getByText('Word 1, "xyzzy"').waitFor()
    await restore(phrase.toUpperCase().replaceAll(' ', '\n'))
    await page.getByText(`as ${user}`).waitFor()
    await page.getByRole('button', { name: `Switch back to ${stranger}` }).click()
    await page.getByText(`as ${stranger}`).waitFor()
    expect(errors).toEqual([])
  })

  it('rebuilds, outlasts a failed build, and keeps the state until a reset', needsLanguage('c'), async () => {
    await shell('hp-p2p init built --template c')
    const project = join(root, 'built')
    const source = join(project, 'contract.c')
    const code = await readFile(source, 'utf8')
    const first = await startDev(project, '--nodes', '1')
    await save(source, 'mistake')
    await first.expectLine('stderr', /contract\.c:1.*the old program keeps running/s)
    await first.say('add 2', '2')
    await save(source, code.replace('hp_answer("', 'hp_answer("total '))
    await first.expectLine('stderr', /the new program runs/)
    await first.say('get', 'total 2')
    await expect(shell('hp-p2p dev --reset', project)).rejects.toThrow('already running here')
    await first.stop()

    await save(source, code.replace('hp_answer("', 'hp_answer("sum '))
    const second = await startDev(project)
    await second.say('get', 'sum 2')
    await second.say('/reset\n/read get', 'sum 0')
  })
})
