import { execFile } from 'node:child_process'
import { promisify } from 'node:util'
import { expect, it } from 'vitest'
import { judge, valuesIn } from '../../scripts/wallet/check.js'
import { makeTempDir } from '../helpers/cluster.js'
import { succeed } from '../helpers/project-network.js'
import { needsLanguage } from '../helpers/projects.js'
import { readSample } from '../helpers/samples.js'
import { writeTree } from '../helpers/trees.js'

/** A chain with sequence numbers, on which a key signs by its name. */
const CHAIN = `def build(ask, funds, signers): return f"{ask['id']} {funds}", funds + 1
def sign(tx, secret): return f"{tx} {secret}"
def verify(tx, part, key): return part == f"{tx} {key}"
def combine(tx, parts): return parts
`
/** The first try to sign times out, and a listener gets all that the other validators send. */
const SCENE = `
import json
from hp_testing import LedgerFailed
network = start("ABCD")
treasurer, heard = network.user("treasurer"), []
treasurer.request({"do": "open", "funds": 1, "signers": {each.key: key for each, key in zip(network.validators, "ABCD")}})
def listen(vote, to):
    heard.append({"text": "1.1 " + json.dumps(vote)})
    return vote
network.validators[3].lie = listen
network.validators[0].is_down = network.validators[1].is_down = True
pay = lambda name: treasurer.request({"do": "pay", "id": name})["tx"]
answers = [pay("a")]
assert heard == []
try:
    network.advance(1)
except LedgerFailed:
    answers += [pay("b"), pay("a")]
network.validators[1].is_down = False
network.advance(2)
print(json.dumps({"answers": answers, "events": network.events, "heard": heard}))
`

it("the guide's wallet keeps a payment's number through a refused call", needsLanguage('python'), async () => {
  const cwd = await makeTempDir()
  await succeed('init', cwd, '--template', 'python')
  writeTree(cwd, {
    'bin/contract.py': await readSample('docs/signing.md', 'A wallet in Python'),
    'bin/chain.py': CHAIN,
    'scene.py': (await readSample('docs/signing.md', 'Test the keys')) + SCENE
  })
  const { stdout } = await promisify(execFile)('python3', ['-B', 'scene.py'], { cwd })
  const { answers, events, heard } = JSON.parse(stdout)
  expect(answers).toEqual(['a 1', 'b 2', 'a 1'])
  expect(events).toEqual([
    ['signed', { id: 'a', tx: ['a 1 B', 'a 1 C', 'a 1 D'] }],
    ['signed', { id: 'b', tx: ['b 2 B', 'b 2 C', 'b 2 D'] }]
  ])
  const shares = (valuesIn(heard).flat() as string[]).map(toShare)
  expect(judge(shares, 3)).toEqual({ assembled: new Set(['a', 'b']), paymentsTwice: [], numbersTwice: [] })
})

function toShare(text: string) {
  const [payment, number, signer] = text.split(' ') as [string, string, string]
  return { transaction: `${payment} ${number}`, payment, numbers: [number], signer }
}

it('the check of a recording counts each signer once, and finds payments and numbers that are signed twice', () => {
  const signed = (tx: string, signers: string) => [...signers].map((signer) => toShare(`${tx} ${signer}`))
  const shares = [signed('a 1', 'ABC'), signed('b 1', 'BCD'), signed('a 2', 'ABD'), signed('b 3', 'AAB')].flat()
  expect(judge(shares, 3)).toMatchObject({ paymentsTwice: ['a'], numbersTwice: ['1'] })
})
