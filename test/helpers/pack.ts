import { execFile } from 'node:child_process'
import { cp, readdir, readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { PACKAGE_DIR } from '../../src/base/util/package.ts'

const readOwn = async (name: string) => JSON.parse(await readFile(join(PACKAGE_DIR, name), 'utf8'))

/** Returns what a command printed, or throws with all of its output. */
export async function run(cwd: string, command: string, ...args: string[]): Promise<string> {
  const env = { ...process.env, npm_config_update_notifier: 'false', NEXT_TELEMETRY_DISABLED: '1' }
  const running = promisify(execFile)(command, args, { cwd, env, timeout: 540_000 })
  running.child.stdin?.end()
  const { stdout } = await running.catch((error) => {
    throw new Error(error.message + error.stdout)
  })
  return stdout
}

/** Returns the tarball. A copy without scripts is packed, because `prepare` would rebuild the program under the other tests. */
export async function pack(root: string): Promise<string> {
  const copy = join(root, 'copy')
  const { scripts: _, ...manifest } = await readOwn('package.json')
  const { packages } = await readOwn('package-lock.json')
  const bundled = Object.keys(packages).filter((path) => packages[path].inBundle)
  const own = (await readdir(PACKAGE_DIR)).filter((name) => !['.git', 'node_modules', 'test'].includes(name))
  for (const path of [...own, ...bundled]) await cp(join(PACKAGE_DIR, path), join(copy, path), { recursive: true })
  await writeFile(join(copy, 'package.json'), JSON.stringify(manifest))
  return join(root, (await run(root, 'npm', 'pack', '--silent', copy)).trim())
}
