/** Follows docs/web-application.md, or a page like it, as a reader would: it saves the page's files, and types its commands. */
import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { stripVTControlCharacters } from 'node:util'
import { expect } from 'vitest'
import { HAS_BROWSER } from './browser.ts'
import { onCleanup } from './cleanup.ts'
import { makeTempDir } from './cluster.ts'
import { needs } from './needs.ts'
import { MAIN } from './node-process.ts'
import { findFreePort, findFreeRow } from './ports.ts'
import { showsIn } from './shown-output.ts'
import { PATIENCE_MS, waitUntil } from './wait.ts'

export const PAGE = readFileSync(new URL('../../docs/web-application.md', import.meta.url), 'utf8')
const STAYS = /^((HP_P2P_\S+ )?hp-p2p (dev|run|join)|npx vite|node services?|SECRET)\b/
const TRUST_REGISTRY = 'NODE_EXTRA_CA_CERTS="$HP_REGISTRY_CA_CERTS"'
export const NETWORK_ID = /\b(\w{64}-\d+-\d+-[\w-]+)/

export const OPTIONS = { timeout: 900_000, ...needs('Chromium', HAS_BROWSER) }

type Step = { path: string; content: string } | { firm: string; command: string; shown: string }

/** The page's files and commands, in their order. The sentence before a file ends with its path. */
function readSteps(page: string): Step[] {
  return [...page.matchAll(/(?:`([^`\n]+)`:\n\n)?```(\w+)\n(.*?)```/gs)].flatMap(
    ([, path, kind, block = '']): Step[] => {
      if (kind !== 'console') return [{ path: path ?? expect.fail(`no path for ${block}`), content: block }]
      return block.split(/^(?=\w*\$ )/m).map((step) => {
        const [, firm = '', command = '', shown = ''] = /^(\w*)\$ ([^\n]*)\n(.*)$/s.exec(step) ?? []
        return { firm, command, shown }
      })
    }
  )
}

/** Does what the page says. The ports differ, because other tests run beside this one. */
export async function startReader(page = PAGE) {
  const dir = await makeTempDir()
  const [base, webhook] = [await findFreeRow(40), await findFreePort()]
  const ports: Record<string, number> = { 8080: base, 8090: base + 10, 9000: webhook }
  const withPorts = (text: string) => text.replace(/\b(80[89]0|9000)\b/g, (port) => `${ports[port]}`)
  const flags: Record<string, string> = {
    'npm run admin-link -- North': `http://localhost:${base}`,
    'hp-p2p dev': `--base-port ${base}`,
    'hp-p2p dev notes': `--base-port ${base}`,
    'hp-p2p dev signers': `--base-port ${base}`,
    'hp-p2p new ../node --binary .': `--pubport ${base} --peerport ${await findFreePort()}`
  }
  // Chromium finds every name below localhost on this machine.
  const firms = ['North', 'South', 'East', 'West']
  const origins = firms.map((firm, at) => `http://${firm.toLowerCase()}.orders.localhost:${base + 10 * at}`)
  const local = `orders.localhost ${firms.map((firm, at) => `${firm}=${origins[at]}`).join(' ')}`
  const steps = readSteps(withPorts(page).replace(`orders.example ${firms.join(' ')}`, local))
  /** What the reader puts in place of `<name>`. */
  const known: Record<string, string> = {}
  const fillIn = (text: string) => text.replace(/<([a-z ]+)>/g, (all, name) => known[name] ?? all)
  writeFileSync(join(dir, 'hp-p2p'), `#!/bin/sh\nexec '${process.execPath}' '${MAIN}' "$@"\n`, { mode: 0o755 })
  const running = new Map<ChildProcess, { command: string; ended: Promise<unknown> }>()
  const exported: Record<string, string> = { PATH: `${dir}:${process.env.PATH}` }
  let cwd = dir

  async function pressCtrlC(commands = /./): Promise<void> {
    const chosen = [...running].filter(([, { command }]) => commands.test(command))
    for (const [{ pid }] of chosen) process.kill(-(pid as number), 'SIGINT')
    await Promise.all(chosen.map(([, { ended }]) => ended))
  }
  onCleanup(() => pressCtrlC())

  /** Waits for the shown output, and returns a function that gives all output so far. North's machine has the project. */
  async function type(command: string, shown = '', firm = ''): Promise<() => string> {
    const folder = ['', 'north'].includes(firm) ? cwd : join(dir, firm)
    mkdirSync(folder, { recursive: true })
    // Vitest's NODE_ENV would make Vite build the page for development.
    const env = { ...process.env, NODE_ENV: undefined, ...exported }
    const child = spawn('bash', ['-c', `${fillIn(command)} ${flags[command] ?? ''}`], {
      cwd: folder,
      env,
      detached: true
    })
    const ended = once(child, 'close')
    running.set(child, { command, ended })
    child.once('exit', () => running.delete(child))
    let printed = ''
    for (const stream of [child.stdout, child.stderr])
      stream.on('data', (data) => (printed += stripVTControlCharacters(`${data}`)))
    if (!STAYS.test(command)) expect(await ended, `${command}\n${printed}`).toEqual([0, null])
    const isShown = () => showsIn(printed, shown) || (child.exitCode !== null && expect.fail(`${command}\n${printed}`))
    await waitUntil(command, isShown, { timeoutMs: 4 * PATIENCE_MS, describe: () => printed })
    return () => printed
  }

  /** Follows the page up to the next command or file that matches, and with it. It leaves out the commands that match `skipped`. */
  async function followTo(last: RegExp, skipped?: RegExp): Promise<() => string> {
    for (let step = steps.shift(); step !== undefined; step = steps.shift()) {
      let printed = () => ''
      if ('path' in step) writeFileSync(join(cwd, step.path), fillIn(step.content))
      else if (skipped?.test(step.command)) continue
      else if (step.command.startsWith('cd ')) cwd = join(cwd, step.command.slice('cd '.length))
      else if (step.command.startsWith('export '))
        Object.assign(exported, Object.fromEntries([fillIn(step.command).slice('export '.length).split('=')]))
      else if (step.command.startsWith('npm install'))
        await type(`${TRUST_REGISTRY} ${step.command} --prefer-offline --no-audit --no-fund`)
      else printed = await type(step.command, step.shown, step.firm)
      if (last.test('path' in step ? step.path : step.command)) return printed
    }
    return expect.fail(`the page lacks the step ${last}`)
  }

  const path = (name: string) => join(cwd, name)

  return { steps, known, base, webhook, followTo, type, pressCtrlC, path, origins }
}

export type Reader = Awaited<ReturnType<typeof startReader>>
