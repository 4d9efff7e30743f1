import { generateKeyPairSync } from 'node:crypto'
import { mkdtemp, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { pino } from 'pino'
import { expect, it, vi } from 'vitest'
import { followCertificate } from '../../../src/users/index.ts'
import { needs } from '../../helpers/needs.ts'
import { createCertificate, hasOpenssl, RawUser, startServer } from './helpers.ts'

it.each(['certificate', 'key of another type'])(
  'a renewed pair is served without a new start, a lone %s never',
  needs('openssl', hasOpenssl),
  async (half) => {
    const dir = await mkdtemp(join(tmpdir(), 'hp-tls-'))
    const paths = { certPath: join(dir, 'cert.pem'), keyPath: join(dir, 'key.pem') }
    const [old, renewed] = [createCertificate(), createCertificate()]
    await writeFile(paths.certPath, old.cert)
    await writeFile(paths.keyPath, old.key)
    const { server, url } = await startServer({ tls: old })
    const warnings: string[] = []
    const log = pino({ level: 'warn' }, { write: (line: string) => void warnings.push(line) })
    const stop = followCertificate({ paths, use: (files) => server.useCertificate(files), log, pollMs: 20 })
    try {
      const before = await RawUser.join(url, undefined, { ca: old.cert })
      const otherKey = generateKeyPairSync('ed25519').privateKey.export({ type: 'pkcs8', format: 'pem' })
      await (half === 'certificate' ? writeFile(paths.certPath, renewed.cert) : writeFile(paths.keyPath, otherKey))
      await vi.waitFor(() => expect(warnings.length).toBeGreaterThan(0))
      await RawUser.join(url, undefined, { ca: old.cert })
      await writeFile(paths.certPath, renewed.cert)
      await writeFile(paths.keyPath, renewed.key)
      await vi.waitFor(() => RawUser.join(url, undefined, { ca: renewed.cert }), { timeout: 5000 })
      expect(server.deliver(before.keyPair.publicKey, Buffer.from('still here'))).toBe(1)
    } finally {
      stop()
      await server.stop()
      await rm(dir, { recursive: true })
    }
  }
)
