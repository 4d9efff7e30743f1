/** `hp-p2p console` gets a one-time login link to the operator's web page from a running node, and opens it. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync } from 'node:fs'
import { rm, writeFile } from 'node:fs/promises'
import { hostname } from 'node:os'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import type { Command } from 'commander'
import { hasLeftRoot } from '../../base/system/credentials.ts'
import { contractPaths } from '../../config/index.ts'
import { adminPost } from '../../operator/admin-api/index.ts'
import { portNumber, requireContractDir } from '../options.ts'
import { printLine, printNote, printValue } from '../terminal/output.ts'

/** Other users can read a command line, so the browser gets the link through a private file. */
async function openBrowser(dir: string, url: URL): Promise<void> {
  const { BROWSER, DISPLAY, WAYLAND_DISPLAY, SSH_CONNECTION } = process.env
  const isMac = process.platform === 'darwin'
  const hasScreen = isMac ? !SSH_CONNECTION : DISPLAY || WAYLAND_DISPLAY
  const { hist } = contractPaths(dir)
  // The screen is the operator's, and not that of the node's account.
  if (!(BROWSER || hasScreen) || hasLeftRoot()) return
  const path = join(hist, 'console.html')
  await rm(path, { force: true })
  await writeFile(path, `<!doctype html><meta http-equiv="refresh" content="0;url=${url}">`, {
    flag: 'wx',
    mode: 0o600
  })
  const browser = spawn(BROWSER || (isMac ? 'open' : 'xdg-open'), [pathToFileURL(path).href], {
    detached: true,
    stdio: 'ignore'
  })
  browser.unref()
  await once(browser, 'spawn')
}

/** Docker, Podman and Kubernetes each leave their own mark. */
const isInContainer = (): boolean =>
  ['/.dockerenv', '/run/.containerenv'].some(existsSync) || process.env.KUBERNETES_SERVICE_HOST !== undefined

/** @param host null in a container, whose host name is of no use outside */
export function adviseOnTunnel(url: URL, host: string | null, isLoopback = true): string {
  const port = url.port || 80
  const tunnel = `From another machine, first run there: ssh -N -L ${port}:${url.hostname}:${port}`
  if (host !== null) return `${tunnel} ${host}`
  const viaHost = `${tunnel} <the container's host>`
  if (!isLoopback) return `This is a container. The link works on its host if port ${port} is published.\n${viaHost}`
  const publish = `run the node with \`--adminport 0.0.0.0:${port}\`, and publish that port on the host's loopback`
  return `This is a container. For the link to work on its host, ${publish}.\n${viaHost}`
}

async function runConsole(dir: string, options: { port?: number; open: boolean; json?: boolean }): Promise<void> {
  await requireContractDir(dir)
  const link = await adminPost(dir, '/v1/console', { port: options.port })
  if (options.json) return printValue(link)
  const url = new URL(link.url)
  printLine(link.url)
  printNote(`This link signs one browser tab in as the operator, within ${link.validS / 60} minutes.`)
  printNote(adviseOnTunnel(url, isInContainer() ? null : hostname(), link.isLoopback))
  if (options.open)
    await openBrowser(dir, url).catch(() => printNote('No browser could be started: open the link yourself.'))
}

export function addConsoleCommand(program: Command): void {
  program
    .command('console <dir>')
    .description('Open the web console of a running node, with a one-time link that signs you in.')
    .option('--port <port>', 'the loopback port to use if hp.cfg has no `adminport` (default: a free one)', portNumber)
    .option('--no-open', 'only print the link')
    .option('--json', 'only print JSON')
    .addHelpText('after', '\nExample:\n  hp-p2p console ./node1')
    .action(runConsole)
}
