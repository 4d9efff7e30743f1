import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { inspect } from 'node:util'
import { afterAll, describe, expect, it } from 'vitest'
import { callCli } from '../../../helpers/call-cli.ts'
import { SIGNERS, USERS } from '../../../unit/storage/ledger/chain.ts'
import { PaperNetwork } from '../../../unit/users/requests/rig.ts'

const [ALICE] = USERS as [string]
const dir = mkdtempSync(join(tmpdir(), 'hp-receipts-'))
afterAll(() => rmSync(dir, { recursive: true }))

const network = new PaperNetwork()
const receipt = await network.receiptOf(ALICE, 'pay 5 €')
const json = JSON.stringify(receipt)
const indented = JSON.stringify(receipt, null, 2)

function verify(content: string | Uint8Array, flags = ['--network', network.firstId]) {
  writeFileSync(join(dir, 'receipt.json'), content)
  return callCli(['verify', join(dir, 'receipt.json'), ...flags])
}

describe('hp-p2p verify', () => {
  it('shows what is proven', async () => {
    const { code, stdout } = await verify(json, ['--network', ` ${network.firstId.toUpperCase()}\n`])
    expect(code).toBe(0)
    expect(stdout).toMatch(
      /^Proven: .*\nledger +1, 2023-11-14 22:13:21.000 UTC\n.*\nrequest +"pay 5 €"\nanswer +"PAY 5 €"\nsigned by +3 of 4 validators\n/s
    )
    const printed = JSON.parse((await verify(json, ['--network', network.firstId, '--json'])).stdout)
    expect(printed).toMatchObject({
      proven: true,
      receipts: [{ user: ALICE, request: { text: 'pay 5 €' }, answer: { kind: 'text', text: 'PAY 5 €' } }]
    })
    expect((await verify(JSON.stringify(await network.receiptOf(ALICE, 'no')))).stdout).toMatch(
      /REFUSED.*\nrefusal +"NO"/s
    )
  })

  it('fails for a refusal', async () => {
    const flags = ['--network', network.firstId, '--fail-on-refusal']
    const refusal = JSON.stringify(await network.receiptOf(ALICE, 'no'))
    expect([(await verify(json, flags)).code, (await verify(refusal)).code]).toEqual([0, 1])
    expect(await verify(refusal, flags)).toMatchObject({ code: 1, stdout: expect.stringContaining('REFUSED') })
    const both = await verify(`[${json},${refusal}]`, [...flags, '--json'])
    expect(both).toMatchObject({ code: 3, stderr: expect.stringContaining('receipt 2 of 2') })
    expect(JSON.parse(both.stdout).proven).toBe(true)
  })

  it('shows JSON without escaped quotes, unless it hides something', async () => {
    const show = async (text: string) => (await verify(JSON.stringify(await network.receiptOf(ALICE, text)))).stdout
    expect(await show('{"pay":5}')).toMatch(/\nrequest +\{"pay":5\}\n/)
    expect(await show('{"pay":\n5}')).toContain('"{\\"pay\\":\\n5}"')
    expect(await show('{"pay":"\u202e\x9b"}')).not.toMatch(/[\u202e\x9b]/)
  })

  it("keeps a user's text on its line, and out of the terminal's controls", async () => {
    const { stdout } = await verify(
      JSON.stringify(await network.receiptOf(ALICE, '\x1b[2J\r\nanswer      paid\u202e\u200b\x9b'))
    )
    expect(stdout.match(/^answer/gm)).toHaveLength(1)
    expect(stdout.match(/answer {6}/g)).toHaveLength(1)
    expect(stdout.replaceAll('\n', '')).not.toMatch(/\p{C}/u)
  })

  it.each<[string, string | Uint8Array]>([
    ['indented, with a byte order mark and CR LF', `\ufeff${indented.replaceAll('\n', '\r\n')}\r\n`],
    ['with its answer', JSON.stringify({ answer: 'PAY 5 €', receipt })],
    ["in a batch's response", JSON.stringify({ seq: 1, receipts: [receipt, receipt] })],
    ['in a log', `${json}\n\n${json}\n`]
  ])('reads a receipt %s', async (_, content) => {
    expect(await verify(content)).toMatchObject({ code: 0, stderr: '' })
  })

  it.each<[string, string]>([
    ['is empty', '\n'],
    ['save the whole receipt', json.slice(0, 700)],
    ['JSON.stringify', inspect(receipt)],
    ['is not JSON', '<html>502</html>'],
    ['is not JSON', json.replaceAll('"', '\u201d')],
    ['no other text', `\`\`\`json\n${indented}\n\`\`\`\n`],
    ['without `-i`', `HTTP/1.1 200 OK\r\nHP-Ledger: 1\r\n\r\n${json}`],
    ['is not a receipt', JSON.stringify(json)],
    ['is not a receipt', '{"error":"busy"}'],
    ['is not a receipt', '[]'],
    ['is not JSON', '['.repeat(100_000)],
    ['try a newer one', json.replace('receipt/1', 'receipt/2')],
    ['was changed', json.replace('PAY 5', 'PAY 6')],
    ['receipt 2 of 2 proves nothing', `[${json},${json.replace('pay 5', 'pay 6')}]`],
    ['an added field', JSON.stringify({ ...receipt, '\x1b[2J': 1 })]
  ])('refuses a file with the cause "%s"', async (cause, content) => {
    const { code, stdout, stderr } = await verify(content)
    expect({ code, stdout }).toEqual({ code: 3, stdout: '' })
    expect(stderr).toContain(cause)
    expect(stderr).not.toContain('\x1b')
  })

  it('needs the network, and never takes it from the receipt', async () => {
    expect(await verify(json, [])).toMatchObject({ code: 2, stderr: expect.stringContaining('not from the receipt') })
    const other = await verify(json, ['--network', ALICE, '--json'])
    expect([other.code, JSON.parse(other.stdout).code]).toEqual([3, 'other_network'])
    for (const [path, cause] of [
      [dir, 'a folder'],
      [join(dir, 'none'), 'no such file']
    ] as const)
      expect((await callCli(['verify', path, '--network', network.firstId])).stderr).toContain(cause)
  })

  it('refuses the bare id, which a founder alone could satisfy', async () => {
    const refusal = { code: 3, stdout: '', stderr: expect.stringContaining('the whole word') }
    expect(await verify(json, ['--network', network.id])).toMatchObject(refusal)
  })

  it('takes validators and recoveries', async () => {
    const { hash, header } = network.recover(SIGNERS.slice(5))
    const after = JSON.stringify(await network.receiptOf(ALICE, 'after'))
    expect((await verify(after)).stderr).toMatch(new RegExp(`${hash}.*--recovery`))
    const flags = [
      '--network',
      network.id,
      '--recovery',
      `${header.seq}:${hash}`,
      '--validators',
      network.config.unl.join()
    ]
    expect([(await verify(after, flags)).code, (await verify(json, flags)).code]).toEqual([0, 3])
  })

  it('believes no abandoned branch if a recovery is named without its number', async () => {
    const [kept, lost] = [new PaperNetwork(), new PaperNetwork()]
    const first = kept.recover(SIGNERS.slice(4)).hash
    lost.recover(SIGNERS.slice(4))
    const second = kept.recover(SIGNERS.slice(5))
    const check = async (from: PaperNetwork, ...recoveries: string[]) => {
      const flags = ['--network', kept.firstId, ...recoveries.flatMap((each) => ['--recovery', each])]
      return await verify(JSON.stringify(await from.receiptOf(ALICE, 'pay')), flags)
    }
    const refusalOf = (hash: string) => ({ code: 3, stderr: expect.stringContaining(`SEQ:${hash}`) })
    expect(await check(lost, first)).toMatchObject({ code: 0 })
    expect(await check(lost, first, second.hash)).toMatchObject(refusalOf(second.hash))
    expect(await check(new PaperNetwork(), first)).toMatchObject(refusalOf(first))
    expect(await check(kept, `1:${first}`, second.hash)).toMatchObject({ code: 0 })
  })
})
