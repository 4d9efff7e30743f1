import { describe, expect, it } from 'vitest'
import type { Certificate } from '../../../../src/base/model/index.ts'
import { quorumOf } from '../../../../src/consensus/quorum.ts'
import { checkCertificateSignatures } from '../../../../src/storage/ledger/certificate.ts'
import { checkClosedLedger, checkClosing } from '../../../../src/storage/ledger/index.ts'
import { decodeCertificate, encodeCertificate, verifyCertificate } from '../../../helpers/certificates.ts'
import { certify, GENESIS, makeLedger, SIGNERS, USERS, ZERO } from './chain.ts'

const { unl, threshold } = GENESIS.config
const { networkId } = ZERO.header
const ledger = makeLedger(ZERO, { users: USERS })
const q = quorumOf(unl.length, threshold)

describe('a certificate', () => {
  it('proves its ledger with q or more signatures in any order', () => {
    for (const signers of [
      SIGNERS.slice(0, 3),
      SIGNERS.slice(1, 4),
      SIGNERS.slice(0, 4),
      SIGNERS.slice(0, 3).reverse()
    ]) {
      expect(checkCertificateSignatures(certify(ledger, signers, 2), unl, q, networkId)).toBe(null)
      expect(verifyCertificate(certify(ledger, signers, 2), unl, q, networkId)).toBe(true)
    }
  })

  it('proves nothing when anything in it is changed', () => {
    const good = certify(ledger, SIGNERS.slice(0, 4), 1)
    const [first, second, third] = good.signatures as [Certificate['signatures'][0], never, never]
    const stranger = certify(ledger, [...SIGNERS.slice(0, 2), SIGNERS[6] as (typeof SIGNERS)[0]], 1)
    const bad: [Certificate, string][] = [
      [{ ...good, signatures: [] }, 'quorum'],
      [certify(ledger, SIGNERS.slice(0, 2)), 'quorum'],
      [{ ...good, signatures: [first, first, first] }, 'twice'],
      [{ ...good, signatures: [first, second, third, first, first] }, 'UNL of 4'],
      [stranger, 'not in the UNL'],
      [{ ...good, seq: 2 }, 'wrong'],
      [{ ...good, round: 0 }, 'wrong'],
      [{ ...good, hash: ZERO.hash }, 'wrong'],
      [{ ...good, hash: 'x' }, 'hash'],
      [{ ...good, seq: -1 }, 'seq'],
      [{ ...good, signatures: [{ ...first, signature: new Uint8Array(64) }, second, third] }, 'wrong'],
      [{ ...good, signatures: [{ ...first, signature: new Uint8Array(0) }, second, third] }, 'wrong']
    ]
    for (const [certificate, what] of bad) {
      expect(checkCertificateSignatures(certificate, unl, q, networkId)).toContain(what)
      expect(verifyCertificate(certificate, unl, q, networkId)).toBe(false)
    }
    expect(verifyCertificate(good, unl, q, '00'.repeat(32))).toBe(false)
    expect(verifyCertificate(certify(ledger), unl, 4, networkId)).toBe(false)
  })

  it('of prevotes closes a ledger only where all of them were pledges', () => {
    const config = { ...GENESIS.config, wireVersion: 5 }
    const all = SIGNERS.slice(0, 4)
    const unanimous = certify(ledger, all, 0, 'prevote')
    const { isUnanimous, ...unmarked } = unanimous
    const partial = { ...ledger, header: { ...ledger.header, proposals: ledger.header.proposals.slice(1) } }
    expect(checkClosing(ledger, decodeCertificate(encodeCertificate(unanimous, unl), unl), config)).toBeNull()
    expect(checkClosing(ledger, certify(ledger, all.slice(1), 0, 'prevote'), config)).toContain('3 of 4')
    expect(checkClosing(ledger, certify(ledger, all, 1, 'prevote'), config)).toContain('round 1')
    expect(checkClosing(ledger, unmarked, config)).toContain('wrong')
    expect(checkClosing(ledger, { ...certify(ledger, all), isUnanimous: true }, config)).toContain('wrong')
    expect(checkClosing(ledger, unanimous, { ...config, wireVersion: 4 })).toContain('cannot close')
    expect(checkClosing(ledger, unanimous, { ...config, threshold: 100 })).toContain('cannot close')
    expect(checkClosing(partial, unanimous, config)).toContain('cannot close')
  })

  it('of another ledger does not close this one', () => {
    const other = makeLedger(ZERO)
    expect(checkClosing(ledger, certify(other), GENESIS.config)).toContain('certificate is for')
    expect(checkClosing(ledger, certify(makeLedger(ledger)), GENESIS.config)).toContain('seq')
  })
})

describe('checkClosedLedger', () => {
  it('accepts the next ledger and no other', () => {
    const certificate = certify(ledger)
    expect(checkClosedLedger(ledger, certificate, ZERO, GENESIS.config)).toBe(null)
    expect(checkClosedLedger(ledger, certificate, ledger, GENESIS.config)).toContain('does not follow')
    expect(checkClosedLedger({ ...ledger, users: [] }, certificate, ZERO, GENESIS.config)).toContain('users')
    const strict = { ...GENESIS.config, threshold: 100 }
    expect(checkClosedLedger(ledger, certificate, ZERO, strict)).toContain('quorum')
  })
})
