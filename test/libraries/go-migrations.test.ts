// The library for Go knows a migration by its name and its text. One binary lists the steps that its arguments name.
import { execFile } from 'node:child_process'
import fs from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { beforeAll, describe, expect, it } from 'vitest'
import { PACKAGE_DIR } from '../../src/base/util/package.ts'
import { makeTempDir } from '../helpers/cluster.ts'
import { ContractDriver } from '../helpers/library-suite.ts'
import { needsLanguage } from '../helpers/projects.ts'
import { writeTree } from '../helpers/trees.ts'
import { runOrUndo } from '../helpers/undone-ledger.ts'

const ACCEPT = 'func acceptEdits(*hp.Ledger) error { return os.RemoveAll("state/migrations.sums") }'
const CONTRACT = `package main
import ("os"; "contract/hp")
func change(ledger *hp.Ledger, times, plus int) error {
	n := 0
	ledger.State.Get("balance", &n)
	ledger.State.Set("balance", n*times+plus)
	return nil
}
func open(ledger *hp.Ledger) error { return change(ledger, 0, 40) }
func bonus(ledger *hp.Ledger) error { return change(ledger, 1, 10) }
func reward(ledger *hp.Ledger) error { return change(ledger, 1, 10) }
func cents(ledger *hp.Ledger) error { return change(ledger, 100, 0) }
${ACCEPT}
func main() {
	steps := map[string]func(*hp.Ledger) error{"open": open, "bonus": bonus, "reward": reward, "cents": cents,
		"accept": acceptEdits, "literal": func(ledger *hp.Ledger) error { return cents(ledger) }}
	var options hp.Options
	for _, name := range os.Args[1:] { options.Migrations = append(options.Migrations, steps[name]) }
	hp.ServeWith(func(_ *hp.Request, ledger *hp.Ledger) (any, error) { n := 0; ledger.State.Get("balance", &n); return n, nil }, options)
}`
const BONUS = 'func bonus(ledger *hp.Ledger) error { return change(ledger, 1, 10) }'
const PROGRAMS = {
  contract: CONTRACT,
  /** The step `bonus` has another amount, and `open` only another layout. */
  edited: CONTRACT.replace(BONUS, BONUS.replace('10', '1000')).replace(
    '{ return change(ledger, 0, 40) }',
    '{\r\n\t// A gift.\r\n\treturn change(\r\n\t\tledger, 0, 40,\r\n\t)\r\n}'
  ),
  bare: CONTRACT
}
const project = await makeTempDir()

describe('a list of migrations in Go', needsLanguage('go'), () => {
  beforeAll(async () => {
    const read = (path: string) => fs.readFileSync(join(PACKAGE_DIR, path), 'utf8')
    const source = read('templates/go/source.go')
    writeTree(project, { 'go.mod': read('templates/go/go.mod'), 'hp/hp.go': read('dist/sdk/hp.go') })
    for (const [name, text] of Object.entries(PROGRAMS)) {
      writeTree(project, { 'main.go': text, 'source.go': name === 'bare' ? 'package main' : source })
      // A step is found with either kind of path.
      const paths = name === 'edited' ? ['-trimpath'] : []
      await promisify(execFile)('go', ['build', ...paths, '-buildvcs=false', '-o', name], { cwd: project })
    }
  }, 300_000)

  /** `deploy` returns the balance, or why the ledger has failed. */
  async function openNetwork() {
    const dir = await makeTempDir()
    fs.mkdirSync(join(dir, 'state'))
    const deploy = async (names: string, program: keyof typeof PROGRAMS = 'contract') => {
      const contract = new ContractDriver(dir, [join(project, program), ...names.split(' ')], false)
      return (await runOrUndo(contract, dir, [0]))?.[0] ?? contract.log
    }
    expect(await deploy('open bonus')).toBe(50)
    return { dir, deploy }
  }

  it('neither skips nor repeats a step', async () => {
    const { deploy } = await openNetwork()
    expect(await deploy('open cents')).toMatch(/^migration 2 is not what ran in that place/)
    expect(await deploy('bonus open')).toMatch(/^migrations 1, 2 are not what ran/)
    expect(await deploy('open cents bonus')).toMatch(/^migration 3 has already run as migration 2/)
    expect(await deploy('open bonus literal')).toMatch(/^migration 3 has no name/)
    expect(await deploy('open')).toBe(50)
    expect(await deploy('open bonus cents')).toBe(5000)
  })

  it('may have a step renamed as the failure advises, and the earlier program still runs', async () => {
    const { deploy } = await openNetwork()
    expect(await deploy('open reward')).toContain(ACCEPT)
    for (const names of ['open reward accept', 'open bonus', 'open reward accept']) expect(await deploy(names)).toBe(50)
    expect(await deploy('open cents accept')).toMatch(/^migration 2 is not what ran/)
  })

  it('fails for an edit of a text until a step accepts it, but not for its layout', async () => {
    const { deploy } = await openNetwork()
    expect(await deploy('open bonus', 'edited')).toMatch(/^migration 2 is not what ran/)
    expect(await deploy('open bonus accept', 'edited')).toBe(50)
    expect(await deploy('open bonus')).toBe(50)
  })

  it('fails without the text, and says how to embed it', async () => {
    const { deploy } = await openNetwork()
    expect(await deploy('open bonus', 'bare')).toMatch(/^the program lacks the text of migration 1.*go:embed/)
  })

  it('is recorded in a state of an older library', async () => {
    const { dir, deploy } = await openNetwork()
    for (const name of ['sums', 'tokens']) fs.rmSync(join(dir, `state/migrations.${name}`))
    expect(await deploy('open bonus')).toBe(50)
    expect(await deploy('open cents')).toMatch(/^migration 2 is not what ran/)
  })
})
