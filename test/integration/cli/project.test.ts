import { mkdir, readFile, rm, symlink, writeFile } from 'node:fs/promises'
import { get } from 'node:http'
import { join } from 'node:path'
import { expect, it, onTestFinished, vi } from 'vitest'
import { MergedOutput } from '../../../src/cli/project/merged-output.ts'
import { servePage } from '../../../src/cli/project/page-server.ts'
import { Project } from '../../../src/cli/project/project.ts'
import { makeTempDir } from '../../helpers/cluster.ts'

it('the page server gives only visible files of its folder, and only under its own name', async () => {
  const dir = await makeTempDir()
  await mkdir(join(dir, 'client'))
  for (const name of ['secret', 'client/index.html', 'client/.env']) await writeFile(join(dir, name), name)
  await symlink('../secret', join(dir, 'client/link'))
  const server = await servePage(join(dir, 'client'), [], 0)
  onTestFinished(server.close)
  const statusOf = (path: string, host = 'localhost') =>
    new Promise((resolve) =>
      get(server.url, { path, headers: { host } }, (response) => resolve(response.resume().statusCode))
    )
  expect(await statusOf('/?a=1')).toBe(200)
  for (const path of ['/../secret', '/..%2fsecret', '/link', '/.env', '/%', '/%00'])
    expect(await statusOf(path), path).toBe(404)
  expect(await statusOf('/', 'other.invalid')).toBe(404)
})

it('output is shown once for the nodes that agree, and a failing contract does not repeat itself', () => {
  const shown: string[] = []
  const output = new MergedOutput((text) => shown.push(text))
  const print = () => {
    for (const line of ['node3 | a | b', 'node2 | c', 'node1 | a | b']) output.take(line)
    output.flush()
    return shown.splice(0)
  }
  for (let run = 0; run < 2; run++) expect(print()).toEqual(['node1,3 | a | b', 'node2 | c'])
  output.isFailing = true
  expect(print()).toEqual([])
  output.forget()
  expect(print()).toHaveLength(2)
})

/** A project whose build runs the script, and counts its runs. */
async function createProject(script: string) {
  const [dir, outside] = [await makeTempDir(), await makeTempDir()]
  const build = ['sh', '-ec', `printf . >> ${outside}/builds; echo $$ > bin/program; ${script}`]
  await writeFile(join(dir, 'contract.json'), JSON.stringify({ binary: 'sh', binargs: ['bin/program'], build }))
  const project = new Project(dir, join(outside, 'staged'))
  const shown: string[] = []
  const update = () => project.update((text) => shown.push(text), new AbortController().signal)
  /** Returns how many builds have run until the project is at rest. */
  const settle = async () => {
    await writeFile(join(outside, 'builds'), '')
    for (let polls = 0; polls < 10 && (await update()); polls++);
    return (await readFile(join(outside, 'builds'))).length
  }
  return { dir, project, shown, update, settle }
}

it('a build that writes into its project comes to rest, and a failed build is reported once', async () => {
  const { dir, project, update } = await createProject('echo same > generated; test ! -e mistake')
  expect([await update(), await update(), await update()]).toEqual([true, true, false])
  const good = await readFile(join(dir, 'bin/program'), 'utf8')
  await writeFile(join(dir, 'mistake'), '')
  await expect(update()).rejects.toThrow('could not be built')
  expect(await update()).toBe(false)
  expect(await readFile(project.program.sourceOf('bin/program'), 'utf8')).toBe(good)
})

it.each([
  ['a dated file', 'mkdir -p build; echo $$ > build/stamp', 1],
  ['a new name each time', 'echo > out-$$', 3],
  ['a stamp into the edited file', 'echo $$ >> source', 5]
])('a build that writes %s does not start itself for ever', async (_, script, buildsPerEdit) => {
  const { dir, shown, settle } = await createProject(script)
  expect(await settle()).toBe(3)
  expect(shown).toEqual([expect.stringMatching(/^the build itself writes /)])
  await writeFile(join(dir, 'source'), 'edited')
  expect(await settle()).toBe(buildsPerEdit)
})

it('an edit that is saved during a build is built', async () => {
  const { dir, project, settle } = await createProject('cp source bin/program; test ! -e .saved || mv .saved source')
  await writeFile(join(dir, 'source'), 'first')
  await writeFile(join(dir, '.saved'), 'second')
  await settle()
  expect(await readFile(project.program.sourceOf('bin/program'), 'utf8')).toBe('second')
})

it('a file that is saved during the build after the one that wrote a lock file is built, and is no output', async () => {
  const save = 'if [ ! -e lock ]; then touch lock; elif [ -e .saved ]; then mv .saved trial; fi'
  const { dir, project, shown, settle } = await createProject(`cp trial bin/program; ${save}`)
  await writeFile(join(dir, 'trial'), 'first')
  await writeFile(join(dir, '.saved'), 'second')
  await settle()
  expect(await readFile(project.program.sourceOf('bin/program'), 'utf8')).toBe('second')
  expect(shown).toEqual([])
})

it("takes nothing of another's build while it runs, and builds itself if that leaves other files", async () => {
  const { dir, project, update, settle } = await createProject('echo built > bin/program')
  const staged = () => readFile(project.program.sourceOf('bin/program'), 'utf8')
  await settle()
  const clock = vi.spyOn(performance, 'now').mockReturnValue(0)
  onTestFinished(() => clock.mockRestore())
  await rm(join(dir, 'bin'), { recursive: true })
  expect(await update()).toBe(false)
  await mkdir(join(dir, 'bin'))
  for (const text of ['bui', 'built\n']) {
    await writeFile(join(dir, 'bin/program'), text)
    expect(await update()).toBe(false)
  }

  await writeFile(join(dir, 'bin/program'), 'half')
  expect(await update()).toBe(false)
  clock.mockReturnValue(60_000)
  expect(await settle()).toBe(1)
  expect(await staged()).toBe('built\n')
})

it('takes an edit of a file in bin/ that the build does not write, without a build', async () => {
  const { dir, project, settle } = await createProject('true')
  await mkdir(join(dir, 'bin'))
  await writeFile(join(dir, 'bin/app'), 'first')
  await settle()
  await writeFile(join(dir, 'bin/app'), 'second')
  expect(await settle()).toBe(0)
  expect(await readFile(project.program.sourceOf('bin/app'), 'utf8')).toBe('second')
})
