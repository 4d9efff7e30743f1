/** Docker's engine in a lab, with what a reader of the guide has at hand: checkouts of hp-p2p, and a project. */
import { readFile, writeFile } from 'node:fs/promises'
import { join, resolve } from 'node:path'
import { cached } from '../../helpers/cached-folder.ts'
import { linesWith } from '../../helpers/container-guide.ts'
import { PREVIOUS_RELEASE } from '../../helpers/old-release.ts'
import { run } from '../../helpers/pack.ts'
import { fetchBaseImage, fetchPythonImage } from './downloads.ts'
import { ADDRESS, type Lab } from './lab.ts'

export const REPOSITORY = resolve(import.meta.dirname, '../../..')
export const CLI = [process.execPath, join(REPOSITORY, 'dist/cli/bin.cjs')] as const

const DOCKERD = ['dockerd', '--group', 'root', '--dns', ADDRESS]
const ENVIRONMENT =
  'PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin NPM_CONFIG_GLOBALCONFIG=/usr/local/etc/npmrc'

/**
 * Builds the image `hp-p2p` in an engine whose files stay in the cache, and gives the lab a copy of those. Docker itself
 * then knows what is built already, so the test files share one build, and the guide's commands run as they are.
 */
async function buildImage(lab: Lab, checkout: string): Promise<void> {
  const recipe = await readFile(join(checkout, 'cfg/container/Containerfile'), 'utf8')
  const nameOf = (argument: string) => new RegExp(`^ARG ${argument}=(.+)`, 'm').exec(recipe)![1]
  const standIns = [
    [await fetchBaseImage(), nameOf('BASE')],
    [await fetchPythonImage(), nameOf('PYTHON')]
  ]
  const cache = await cached('containers/engine', 'mkdir docker', [lab.tools, ENVIRONMENT, standIns].join())
  const imports = standIns.map(
    ([file, name]) => `docker inspect ${name} >/dev/null || docker import -c 'ENV ${ENVIRONMENT}' ${file} ${name}`
  )
  await lab.shell(`exec 9<${cache}; flock 9
    ${DOCKERD.join(' ')} --data-root ${cache}/docker >builder.log 2>&1 &
    until docker version >/dev/null 2>&1; do kill -0 $! || { cat builder.log; exit 1; }; sleep 1; done
    ${imports.join('\n')}
    cd ${checkout}
    ${linesWith('docker push').split('\n')[0]}
    docker image prune --force
    docker builder prune --force --max-used-space 2GB
    kill $!; wait
    cp -a ${cache}/docker /var/lib`)
}

/** The checkout of the previous release has only its files for containers and its guide. */
async function checkOut(current: string, previous: string): Promise<void> {
  const script = `mkdir ${current} ${previous}
    git ls-files -z --cached --others --exclude-standard -- ':!test' | tar -c --null --ignore-failed-read -T - | tar -x -C ${current}
    git archive ${PREVIOUS_RELEASE.commit} cfg docs/containers.md | tar -x -C ${previous}`
  await run(REPOSITORY, 'sh', '-ec', script)
}

export async function startDocker(lab: Lab) {
  const at = (name: string) => join(lab.folder, name)
  const [current, previous, project] = [at('current'), at('previous'), at('counter')]
  await checkOut(current, previous)
  await lab.run(...CLI, 'init', project)
  await lab.shell(`chmod 755 ${project}; mkdir .docker; age-keygen -o key.txt`)
  const recipient = await lab.run('age-keygen', '-y', 'key.txt')

  await writeFile(at('.docker/config.json'), JSON.stringify({ cliPluginsExtraDirs: [join(lab.tools, 'bin')] }))
  await buildImage(lab, current)
  await lab.serve(...DOCKERD)
  await lab.retry('docker version')

  /** The guide's block of commands with these words, with its placeholders filled in. */
  const guide = (words: string, checkout = current) =>
    linesWith(words, checkout)
      .replaceAll('/path/to/project', project)
      .replaceAll('age1…', recipient)
      .replaceAll('key.txt', at('key.txt'))
  return { current, previous, project, recipient, guide }
}

export type Docker = Awaited<ReturnType<typeof startDocker>>
