import { randomBytes, randomUUID } from 'node:crypto'
import { readdirSync, readFileSync, utimesSync, writeFileSync } from 'node:fs'
import { join, relative } from 'node:path'
import { expect, it } from 'vitest'
import { errorCodeOf } from '../../../src/base/util/thrown.ts'
import { verifyReceipt } from '../../../src/client/index.ts'
import { adminRequest } from '../../../src/operator/admin-api/index.ts'
import { needs } from '../../helpers/needs.ts'
import { editConfig } from '../../helpers/node-dir.ts'
import { ProjectNetwork, succeed } from '../../helpers/project-network.ts'
import { MISSING_LANGUAGES } from '../../helpers/projects.ts'
import { waitUntil } from '../../helpers/wait.ts'

/** It puts a text wherever a program can. The padding gives the store several files, and the database free pages. */
const CONTRACT = `
import os
from hp_contract import serve

def handle(request, ledger):
    command, _, text = request.text.partition(" ")
    if command == "store":
        for index in range(300):
            ledger.state.set(f"padding {index}", "x" * 1000)
        ledger.state.set("note", text)
        ledger.db.execute("insert into note values (?), (?)", (text, (text + "x" * 4000) * 3))
        with open(f"state/{text}", "w") as file:
            file.write(text)
        ledger.emit("notes", text)
    if command == "delete":
        os.remove("state/" + ledger.state.get("note"))
        ledger.state.delete("note")
        # The first write has started a purge, and the next would be due in half an hour. Without its note, it is due now.
        os.remove("state/kv.tree.purge")
        ledger.db.execute("delete from note where rowid > 0")
    print(ledger.state.get("note", "nothing"))
    return ledger.state.get("note", "nothing")

serve(handle, migrations=["create table note(text)"])
`
const HISTORY = '4s'
const LONG_MS = 300_000

/** Lists the files whose name or content has the text. A running node may remove any file meanwhile. */
function search(dir: string, text: string, root = dir): string[] {
  try {
    return readdirSync(dir, { withFileTypes: true }).flatMap((entry) => {
      const path = join(dir, entry.name)
      if (entry.isDirectory()) return search(path, text, root)
      const isFound = entry.name.includes(text) || (entry.isFile() && readFileSync(path).includes(text))
      return isFound ? [relative(root, path)] : []
    })
  } catch (error) {
    if (errorCodeOf(error) !== 'ENOENT') throw error
    return dir === root || readdirSync(join(dir, '..')).some((name) => join(dir, '..', name) === dir)
      ? search(dir, text, root)
      : []
  }
}

const options = { timeout: 900_000, ...needs('Python', !MISSING_LANGUAGES.has('python')) }

it('what the program has deleted leaves all files, and reaches no backup and no new node', options, async () => {
  const secret = randomBytes(24).toString('hex')
  const network = await ProjectNetwork.create('python')
  writeFileSync(join(network.project, 'bin/contract.py'), CONTRACT)
  const first = await network.start(await network.found('first'))
  const second = await network.start(await network.join('second', first))
  await second.waitFor('its admission', ({ role }) => role === 'validator', LONG_MS)
  const { fullNetworkId } = await adminRequest(first.dir, '/v1/id')

  const receipt = JSON.parse(await network.request(first, `store ${secret}`, '?receipt'))
  // This node's first checkpoint may have the text, and a stop writes it into the index.
  await second.stop()
  const nodes = [first, await network.start(second.dir, { history: HISTORY })]
  await first.stop()
  nodes[0] = await network.start(first.dir, { history: HISTORY })
  const [founder, invited] = nodes as [typeof first, typeof first]
  expect(await network.request(invited, `echo ${secret}`)).toBe(secret)
  for (const node of nodes) expect(await network.read(node, 'get')).toBe(secret)
  const places = search(founder.dir, secret).join('\n')
  for (const place of ['hist/ledgers/', 'hist/state/replicas/', 'state/db.sqlite', 'state/kv.tree/'])
    expect(places).toContain(place)
  expect(await network.request(invited, 'delete')).toBe('nothing')
  // Commands that were killed an hour ago have left these. Another one is still at work.
  const anHourAgo = new Date(Date.now() - 3_600_000)
  for (const name of [`replay-${randomUUID()}`, `dry-run-${randomUUID()}.0123456789ab.part`]) {
    writeFileSync(join(founder.dir, 'hist', name), secret)
    utimesSync(join(founder.dir, 'hist', name), anHourAgo, anHourAgo)
  }
  const inUse = join(founder.dir, 'hist', `replay-${randomUUID()}`)
  writeFileSync(inUse, 'in use')

  // A node keeps 192 ledgers however old they are.
  const setPace = (ms: number) =>
    succeed('config', 'set', founder.dir, invited.dir, 'roundtime', `${ms}`, '--wait', '200')
  const { seq } = await founder.waitFor('its status', () => true)
  await setPace(1)
  await founder.waitFor('enough ledgers', (status) => status.seq > seq + 200, LONG_MS)
  await setPace(1000)
  const left = () => nodes.flatMap(({ dir }) => search(dir, secret, network.dir))
  await waitUntil('the erasure', () => left().length === 0, {
    timeoutMs: LONG_MS,
    everyMs: 1000,
    describe: () => `${left()}`
  })

  expect(readFileSync(inUse, 'utf8')).toBe('in use')
  expect((await succeed('invite', founder.dir, '--observer')).stderr).toContain(`your history of ${HISTORY}`)

  const [backup, restored] = [join(network.dir, 'new.backup'), join(network.dir, 'restored')]
  await succeed('backup', founder.dir, backup)
  await succeed('restore', backup, restored)
  const flags = { invite: ['--observer'], join: ['--history', '1 month'] }
  const joined = await network.start(await network.join('joined', founder, flags))
  expect(network.joinOutput).toMatch(/the last 31 days.*the other node erases data after 4 s/s)
  expect(await editConfig(await network.join('heir', founder), {})).toMatchObject({ history: HISTORY })
  expect(await network.read(joined, 'get')).toBe('nothing')
  expect(search(network.dir, secret)).toEqual([])

  for (const dir of [founder.dir, invited.dir, joined.dir, restored]) await succeed('ledger', 'verify', dir)
  verifyReceipt(receipt, { network: fullNetworkId as string })
})
