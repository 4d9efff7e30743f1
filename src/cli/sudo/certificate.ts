/**
 * Lets the node of sudo's caller use a TLS certificate that only root may read, as certbot leaves it.
 *
 * Giving such a node to root would run its program as root, and a backup cannot prove who chose that program. So the
 * node drops root as usual, and a small child keeps it, because a renewed certificate must be read later. The child:
 * - reads only the two paths that it was started with, whatever it is sent;
 * - hands them over only if they are a certificate and its key, so hp.cfg cannot name any other secret of root's;
 * - ends with this process.
 */
import { spawn } from 'node:child_process'
import { constants } from 'node:fs'
import { resolve } from 'node:path'
import { asUser, ROOT } from '../../base/system/credentials.ts'
import { setTlsFallback } from '../../base/util/tls-files.ts'
import { readSetting } from '../../config/index.ts'
import { mayAccess } from './become.ts'

const READER = `
const fs = require('node:fs')
const { createPrivateKey, X509Certificate } = require('node:crypto')
function read(path) {
  const found = fs.statSync(path)
  return found.isFile() && found.size > 0 && found.size < 2 ** 20 ? fs.readFileSync(path, 'utf8') : ''
}
function readPair() {
  try {
    const [cert, key] = process.argv.slice(1).map(read)
    return new X509Certificate(cert).checkPrivateKey(createPrivateKey(key)) ? [cert, key] : []
  } catch {
    return []
  }
}
process.on('message', () => process.send(readPair()))
`

/** The returned function yields the content of both files, or of neither. */
function startReader(paths: string[]): () => Promise<string[]> {
  const child = spawn(process.execPath, ['--eval', READER, '--', ...paths], {
    cwd: '/',
    detached: true,
    stdio: ['ignore', 'ignore', 'ignore', 'ipc']
  })
  const waiting: ((pair: string[]) => void)[] = []
  const giveUp = () => {
    for (const answer of waiting.splice(0)) answer([])
  }
  child.on('error', giveUp).on('disconnect', giveUp)
  child.on('message', (pair: string[]) => {
    waiting.shift()?.(pair)
    if (waiting.length === 0) child.channel?.unref()
  })
  child.unref()
  child.channel?.unref()
  return () =>
    new Promise((answer) => {
      waiting.push(answer)
      child.channel?.ref()
      child.send('read')
    })
}

/** Call this as the node's owner, and only if that user has called sudo. */
export async function lendCertificate(dir: string): Promise<void> {
  const paths: string[] = []
  for (const key of ['pubcert', 'pubkeyfile'] as const) {
    // The command itself reports the errors of hp.cfg.
    const value = await readSetting(dir, key).catch(() => null)
    if (typeof value !== 'string' || value.includes('\0')) return
    paths.push(resolve(dir, value))
  }
  if (paths.every((path) => mayAccess(path, constants.R_OK))) return
  const readPair = await asUser(ROOT, async () => startReader(paths))
  setTlsFallback(async (path) => {
    const text = (await readPair())[paths.indexOf(path)]
    return text === undefined ? null : Buffer.from(text)
  })
}
