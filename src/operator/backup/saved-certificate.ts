/**
 * A node does not start without the TLS files that its hp.cfg names, and those usually lie outside its directory. So a
 * backup has a copy of both among its private files. A restore uses the copies only on a machine that lacks the
 * originals, because nothing renews a copy. For the same reason, a link in cfg/ that leads to them comes back as a link.
 */
import { realpath, rm, stat, symlink } from 'node:fs/promises'
import { dirname, join, relative, resolve } from 'node:path'
import { exists, isAbsence } from '../../base/util/files.ts'
import { isWithin } from '../../base/util/is-within.ts'
import { errorCodeOf } from '../../base/util/thrown.ts'
import { readTlsFile } from '../../base/util/tls-files.ts'
import { type NodeConfig, readConfigValues, writeConfig } from '../../config/index.ts'
import type { PrivateFiles } from './private-files.ts'

const COPIES = { pubcert: 'cfg/restored-pubcert.pem', pubkeyfile: 'cfg/restored-pubkeyfile.pem' }

export async function saveCertificate({ users: { tls } }: NodeConfig, files: PrivateFiles): Promise<void> {
  if (tls === null) return
  const save = async (path: string, copy: string): Promise<void> => {
    try {
      files.replace(copy, await readTlsFile(path))
    } catch (error) {
      files.lack(path, `hp.cfg names it for TLS, and it cannot be read (${errorCodeOf(error)})`)
    }
  }
  await save(tls.certPath, COPIES.pubcert)
  await save(tls.keyPath, COPIES.pubkeyfile)
}

/**
 * @param draft the restored directory, which is about to become `place`
 * @param links from `PrivateFiles.tlsLinks`. Nothing may be written into `draft` afterwards, because it could follow one.
 * @returns notes for the operator
 */
export async function settleCertificate(
  draft: string,
  place: string,
  links: Record<string, string>
): Promise<string[]> {
  const values = await readConfigValues(draft)
  const named = [values.pubcert, values.pubkeyfile].flatMap((path) =>
    typeof path === 'string' ? [resolve(place, path)] : []
  )
  const linked: string[] = []
  for (const [path, target] of Object.entries(links)) {
    const link = join(await realpath(draft), path)
    const folder = await realpath(dirname(link)).catch(() => null)
    const isInCfg = folder === dirname(link) && isWithin(folder, join(await realpath(draft), 'cfg'))
    if (!isInCfg || (await exists(link)) || !named.some((file) => isWithin(file, join(place, path)))) continue
    await symlink(target, link)
    linked.push(link)
  }
  const copies = Object.values(COPIES)
  for (const copy of copies) if (!(await exists(join(draft, copy)))) return []
  const absent: string[] = []
  for (const path of named) {
    const present = isWithin(path, place) ? join(draft, relative(place, path)) : path
    // Under sudo, the node also gets a file that this user cannot see.
    if (await stat(present).then(() => false, isAbsence)) absent.push(path)
  }
  if (absent.length === 0) {
    for (const copy of copies) if (!named.includes(join(place, copy))) await rm(join(draft, copy))
    return []
  }
  for (const link of linked) await rm(link)
  await writeConfig(draft, { ...values, ...COPIES })
  return [
    `this machine lacks ${absent.join(' and ')}, so \`pubcert\` and \`pubkeyfile\` in hp.cfg now name the backup's copies, which nothing renews`
  ]
}
