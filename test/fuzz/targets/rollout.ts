import { mkdirSync, symlinkSync, writeFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import {
  CodecError,
  decodeApprovals,
  decodeCanonical,
  encodeApprovals,
  hashToBytes
} from '../../../src/base/codec/index.ts'
import { Proposal } from '../../../src/base/codec/pb/consensus.ts'
import * as pb from '../../../src/base/codec/pb/join.ts'
import { blake3 } from '../../../src/base/crypto/index.ts'
import { CliError } from '../../../src/cli/errors.ts'
import { formatInvitation, parseInvitation } from '../../../src/cli/operator/invitation-line.ts'
import { ORIGINAL_PROGRAM } from '../../../src/consensus/approvals.ts'
import { ProgramStore } from '../../../src/governance/deploy/store.ts'
import { servePrograms } from '../../../src/governance/deploy/transfer.ts'
import { decodeGuestList, encodeGuestList } from '../../../src/governance/guests.ts'
import {
  createClaim,
  decodeIntroduction,
  encodeClaim,
  encodeIntroduction,
  openClaim
} from '../../../src/governance/join/claims.ts'
import {
  decodeManifest,
  encodeManifest,
  linkEntry,
  manifestHash,
  targetOf
} from '../../../src/governance/programs/manifest.ts'
import { type Network, RequestError } from '../../../src/network/index.ts'
import { claim, type Target, target } from '../engine/target.ts'
import { NETWORK_ID } from './codec.ts'
import { canonical, hashBytes, hashHex, makeTempDir, textOf, UNL } from './shared.ts'

const [HOLDER, OTHER] = UNL as [string, string]
const SECRET = { seed: hashBytes('an invitation'), expiresMs: Date.UTC(3000, 0) }
const CONTENT = 'the program'
const PRIVATE = 'a private file'
const OUTSIDE = ['bin/../../../private', 'bin/link/../../x', '/bin/run', 'cfg/hp.cfg', 'bin//run', 'bin/.', 'bin/a\0']

const manifestOf = (...paths: string[]) => ({
  binary: 'sh',
  args: ['bin/run'],
  files: paths.map((path) => ({ path, bytes: CONTENT.length, executable: false, hash: hashHex(CONTENT) }))
})

const LINKED = {
  ...manifestOf(),
  files: [...manifestOf('bin/lib/a').files, linkEntry('bin/link', 'bin/lib'), linkEntry('bin/run', 'bin/lib/a')],
  settings: ['contractfiles=100', 'sandboxnetwork=host', 'sandboxpaths=/opt']
}

/** Serves one program. A private file lies beside the store, and a link in the program leads to it. */
async function openProgramServer(): Promise<Target> {
  const { path: dir, remove } = makeTempDir()
  const store = new ProgramStore(dir)
  const manifest = manifestOf('bin/run')
  const hash = manifestHash(manifest)
  await store.add(manifest, async (root) => writeFileSync(join(root, 'bin', 'run'), CONTENT))
  writeFileSync(join(dir, 'hist', 'private'), PRIVATE)
  symlinkSync(join(dir, 'hist', 'private'), join(store.rootOf(hash), 'bin', 'link'))
  mkdirSync(join(store.rootOf(hash), 'bin', 'folder'))
  let handler: (request: Uint8Array) => Promise<Uint8Array>
  const handle = (_name: string, _version: number, _limits: object, given: typeof handler) => (handler = given)
  await servePrograms({ handle } as unknown as Network, store)
  return {
    shape: 'protobuf',
    errors: [RequestError],
    seeds: ['', 'bin/run', 'bin/link', 'bin/folder', ...OUTSIDE].flatMap((path) => [
      pb.ContractRequest.encode({ program: hashToBytes(hash), path, offset: 1 }),
      pb.ContractRequest.encode({ program: hashToBytes(hash), path: 'bin/run', more: [path] })
    ]),
    run: async (input) => {
      const answer = await handler(input)
      const { path, offset, more } = pb.ContractRequest.decode(input)
      if (path === '') claim(manifestHash(decodeManifest(answer)) === hash, 'another manifest is served')
      else
        claim(
          textOf(pb.ContractPiece.decode(answer).content) === CONTENT.slice(offset).repeat(1 + more.length),
          'other bytes are served'
        )
      return path
    },
    close: remove
  }
}

export const rolloutTargets = [
  target('program-manifest', "a program's manifest is refused, or canonical with every file in bin/", () => ({
    shape: 'protobuf',
    errors: [CodecError],
    seeds: [LINKED, manifestOf('bin/lib/ä.sh', 'bin/run'), ...OUTSIDE.map((path) => manifestOf(path))].map(
      encodeManifest
    ),
    run: (input) => {
      canonical(decodeManifest, encodeManifest)(input)
      const places = decodeManifest(input).files.map(({ path }) => resolve('/node', path))
      for (const place of places) claim(place.startsWith('/node/bin/'), 'a file lies outside bin/')
      for (const { path, link = path } of decodeManifest(input).files)
        claim(resolve('/node', path, '..', targetOf(path, link)).startsWith('/node/bin/'), 'a link leads out of bin/')
      claim(new Set(places).size === places.length, 'two files have one place')
    }
  })),
  target('program-request', "a request for a program is refused, or gets that program's bytes", openProgramServer, 0.3),
  target('approvals', 'approvals for a program and a wire version are refused or canonical', () => ({
    shape: 'protobuf',
    errors: [CodecError],
    seeds: [hashHex(CONTENT), ORIGINAL_PROGRAM].map((hash) =>
      Proposal.encode({
        approvals: encodeApprovals([
          { kind: 'add-validator', key: HOLDER },
          { kind: 'program', hash },
          { kind: 'wire', version: 4 }
        ])
      })
    ),
    run: canonical(
      (input) => {
        const proposal = decodeCanonical(Proposal, input, { maxBytes: 4096, name: 'proposal' })
        return { ...proposal, approvals: decodeApprovals(proposal.approvals) }
      },
      (proposal) => Proposal.encode({ ...proposal, approvals: encodeApprovals(proposal.approvals) })
    )
  })),
  target('invitation-line', 'a line with a right checksum is refused in words, or canonical', () => ({
    shape: 'protobuf',
    errors: [CliError],
    seeds: [['/ip4/127.0.0.1/tcp/1'], ['/dns4/node.example/tcp/22860/ws', '/ip6/::1/tcp/1']].map((addresses) =>
      pb.InvitationLine.encode({
        ...SECRET,
        networkId: hashToBytes(NETWORK_ID),
        inviter: hashToBytes(OTHER),
        addresses,
        ...(addresses.length > 1 && { validators: { since: 7, needed: 1, prefixes: [Buffer.alloc(12, 1)] } })
      })
    ),
    run: (input) => {
      const line = `hpinvite1_${Buffer.concat([input, blake3(input).subarray(0, 4)]).toString('base64url')}`
      claim(formatInvitation(parseInvitation(line)) === line, 'what was read gives another line')
    }
  })),
  target('guest-list', "a validator's list of guests is refused or canonical", () => ({
    shape: 'protobuf',
    errors: [CodecError],
    seeds: [[HOLDER], [HOLDER, OTHER]].map((keys) =>
      encodeGuestList({ guests: keys.map((key, untilMs) => ({ key, untilMs })), seq: 9, since: 3, isClosed: true })
    ),
    run: canonical(decodeGuestList, encodeGuestList)
  })),
  target('introduction', 'an introduction is refused, or has exactly one encoding', () => ({
    shape: 'protobuf',
    errors: [CodecError],
    seeds: [encodeIntroduction(OTHER, encodeClaim(createClaim(SECRET, NETWORK_ID, HOLDER), 'check'))],
    run: canonical(decodeIntroduction, ({ node, claim }) => encodeIntroduction(node, claim))
  })),
  target(
    'claim',
    'a claim to an invitation is refused, unless it was signed for this node and network',
    () => {
      const own = createClaim(SECRET, NETWORK_ID, HOLDER)
      const foreign = [createClaim(SECRET, NETWORK_ID, OTHER), createClaim(SECRET, hashHex('elsewhere'), HOLDER)]
      return {
        shape: 'protobuf',
        errors: [RequestError],
        seeds: [encodeClaim(own, 'check'), ...[own, ...foreign].map((each) => encodeClaim(each, 'ready'))],
        run: (input) => {
          const { stage } = openClaim(input, NETWORK_ID, HOLDER)
          claim(Buffer.compare(encodeClaim(own, stage), input) === 0, 'a forged or foreign claim is taken')
          return stage
        }
      }
    },
    0.5
  )
]
