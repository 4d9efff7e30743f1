import { readFileSync, realpathSync } from 'node:fs'
import { join } from 'node:path'
import { findInPath } from '../../src/base/util/executable.ts'
import { PACKAGE_DIR } from '../../src/base/util/package.ts'
import { cached } from './cached-folder.ts'

/**
 * Returns a tree of files that gives a Debian this machine's Node.js and npm. Root can install this package there
 * without a network, because npm's cache has its dependencies.
 */
export async function fetchNodeTree(): Promise<string> {
  const { dependencies } = JSON.parse(readFileSync(join(PACKAGE_DIR, 'package.json'), 'utf8'))
  const wanted = Object.entries(dependencies).map(([name, version]) => `${name}@${version}`)
  const npm = join(realpathSync(findInPath('npm') ?? 'npm'), '../..')
  const script = `umask 022
    mkdir -p tree/usr/local/{bin,etc,lib/node_modules}
    cp "$1" tree/usr/local/bin/node
    cp -rL "$2" tree/usr/local/lib/node_modules/npm
    for each in npm npx; do ln -s ../lib/node_modules/npm/bin/$each-cli.js tree/usr/local/bin/$each; done
    npm install --global --prefix global --ignore-scripts --cache tree/root/.npm ${wanted.join(' ')}
    printf '%s\\n' offline=true update-notifier=false "registry=$(npm config get registry)" >tree/usr/local/etc/npmrc
    rm -r global`
  return join(await cached('node', script, process.version, [process.execPath, npm]), 'tree')
}
