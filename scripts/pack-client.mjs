// Packs the package without the node: `node scripts/pack-client.mjs [FOLDER]`. Prints the tarball's name.
// Its package is named hp-p2p too, so that an application's imports are the same with both.
import { execFileSync } from 'node:child_process'
import { copyFileSync, mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { fileURLToPath } from 'node:url'

const MAIN = fileURLToPath(new URL('../dist/cli/bin.cjs', import.meta.url))
const dir = mkdtempSync(join(tmpdir(), 'hp-client-'))
try {
  execFileSync(process.execPath, [MAIN, 'client', '--package', dir])
  const packed = execFileSync('npm', ['pack', '--silent'], { cwd: dir, encoding: 'utf8' }).trim()
  const name = packed.replace('hp-p2p-', 'hp-client-')
  copyFileSync(join(dir, packed), resolve(process.argv[2] ?? '.', name))
  console.log(name)
} finally {
  rmSync(dir, { recursive: true })
}
