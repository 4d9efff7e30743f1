/** Docker's engine in a lab, with what a reader of the guide has at hand: checkouts of hp-p2p, and a project. */
import { readFile, writeFile } from 'node:fs/promises'
import { join, resolve } from 'node:path'
import { linesWith } from '../../helpers/container-guide.ts'
import { PREVIOUS_RELEASE } from '../../helpers/old-release.ts'
import { run } from '../../helpers/pack.ts'
import { fetchBaseImage, fetchPythonImage } from './downloads.ts'
import { ADDRESS, Lab } from './lab.ts'

export const REPOSITORY = resolve(import.meta.dirname, '../../..')
export const CLI = [process.execPath, join(REPOSITORY, 'dist/cli/bin.cjs')] as const

export async function startDocker() {
  const lab = await Lab.start()
  const at = (name: string) => join(lab.folder, name)
  const [current, previous, project] = [at('current'), at('previous'), at('counter')]
  const checkOut = `mkdir ${current} ${previous}
    git ls-files -z --cached --others --exclude-standard | tar -c --null --ignore-failed-read -T - | tar -x -C ${current}
    git archive ${PREVIOUS_RELEASE.commit} | tar -x -C ${previous}`
  await run(REPOSITORY, 'sh', '-ec', checkOut)
  await lab.run(...CLI, 'init', project)
  await lab.shell(`chmod 755 ${project}; mkdir .docker; age-keygen -o key.txt`)
  const recipient = await lab.run('age-keygen', '-y', 'key.txt')

  await writeFile(at('.docker/config.json'), JSON.stringify({ cliPluginsExtraDirs: [join(lab.tools, 'bin')] }))
  await lab.serve('dockerd', '--group', 'root', '--dns', ADDRESS)
  await lab.retry('docker version')
  const imageOf = async (argument: string, checkout: string) =>
    new RegExp(`^ARG ${argument}=(.+)`, 'm').exec(
      await readFile(join(checkout, 'cfg/container/Containerfile'), 'utf8')
    )![1]!
  const name = await imageOf('BASE', current)
  const path = 'ENV PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin'
  await lab.run('docker', 'import', '--change', path, await fetchBaseImage([current, previous]), name)
  // The changelog has an existing network keep its Node.js, so one image serves both releases.
  await lab.run('docker', 'tag', name, await imageOf('BASE', previous))
  await lab.run('docker', 'import', await fetchPythonImage(), await imageOf('PYTHON', current))

  /** The guide's block of commands with these words, with its placeholders filled in. */
  const guide = (words: string, checkout = current) =>
    linesWith(words, checkout)
      .replaceAll('/path/to/project', project)
      .replaceAll('age1…', recipient)
      .replaceAll('key.txt', at('key.txt'))
  return { lab, current, previous, project, recipient, guide }
}

export type Docker = Awaited<ReturnType<typeof startDocker>>
