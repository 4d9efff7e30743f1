import { expect, it } from 'vitest'
import type { AgreedResult, Ledger } from '../../../../src/base/model/index.ts'
import { WIRE } from '../../../../src/base/model/wire.ts'
import { closeLedger } from '../../../../src/consensus/close-ledger.ts'
import { encodeFdList } from '../../../../src/contract/fdlist/stdin.ts'
import { executionOf } from '../../../../src/engine/run/run.ts'
import { hashOf, makeConfig, makeProposal, TIP } from '../../consensus/helpers.ts'

function hintAfter(status: AgreedResult['status'], { wireVersion = 8, hasInput = false, hasConfig = false } = {}) {
  const config = { ...makeConfig(1), wireVersion }
  const inputs = hasInput ? [{ user: hashOf('user'), id: hashOf('input') }] : []
  const closed = closeLedger(TIP, [makeProposal(config.unl[0] as string, { inputs })], config)
  const header = { ...closed.header, result: { ...closed.header.result, status } }
  const ledger: Ledger = { ...closed, header, config: hasConfig ? config : null }
  const text = encodeFdList(executionOf(ledger, config), hashOf('node'), [3, 4], new Map())
  return JSON.parse(Buffer.from(text).toString()).idleFailed
}

it('a program learns that an idle ledger was discarded', () => {
  expect([hintAfter('failed'), hintAfter('void'), hintAfter('ok')]).toEqual([1, 1, undefined])
})

it('a program is not told beside inputs, after a change of program, or beside older nodes', () => {
  for (const options of [{ hasInput: true }, { hasConfig: true }, { wireVersion: WIRE.idleFailures - 1 }])
    expect(hintAfter('failed', options), JSON.stringify(options)).toBeUndefined()
})
