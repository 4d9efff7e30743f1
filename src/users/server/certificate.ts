/** Loads the TLS certificate of the users' ports, and picks up a renewed one without a restart. */
import { createPrivateKey, X509Certificate } from 'node:crypto'
import type { Logger } from 'pino'
import { readTlsFile } from '../../base/util/tls-files.ts'
import type { TlsFiles } from './port.ts'

const POLL_MS = 60_000

export interface TlsPaths {
  certPath: string
  keyPath: string
}

export async function readCertificate({ certPath, keyPath }: TlsPaths): Promise<{ cert: Buffer; key: Buffer }> {
  return { cert: await readTlsFile(certPath), key: await readTlsFile(keyPath) }
}

export interface FollowOptions {
  paths: TlsPaths
  /** Throws if the files are unusable, which happens while they are being replaced. */
  use: (files: TlsFiles) => void
  log: Logger
  pollMs?: number
}

/** Polls the files for a renewed certificate. Returns a function that stops polling. */
export function followCertificate({ paths, use, log, pollMs = POLL_MS }: FollowOptions): () => void {
  let known: string | null = null
  let problem = ''
  const poll = async (): Promise<void> => {
    const files = await readCertificate(paths)
    const found = `${files.cert}${files.key}`
    if (found === known) return
    // OpenSSL compares the two only if they are of one type.
    if (!new X509Certificate(files.cert).checkPrivateKey(createPrivateKey(files.key)))
      throw new Error('the key does not belong to the certificate')
    use(files)
    if (known !== null) log.info('The certificate for users is renewed.')
    known = found
    problem = ''
  }
  const pollAndWarn = (): void =>
    void poll().catch((error: Error) => {
      if (error.message !== problem)
        log.warn({ err: error }, 'A new certificate for users is not usable: the old one stays.')
      problem = error.message
    })
  pollAndWarn()
  const timer = setInterval(pollAndWarn, pollMs)
  timer.unref()
  return () => clearInterval(timer)
}
