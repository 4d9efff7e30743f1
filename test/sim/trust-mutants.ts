/** Each mutant removes one check that a client makes at an untrusted node. See protocols/verified-reads.md. */

const FIELDS = ['network', 'rule', 'question', 'cursor', 'answer', 'staleMs']

/** For each file: the fault, a text, and its replacement. */
const FAULTS: Record<string, [string, string, string][]> = {
  'base/model/confirmation.ts': FIELDS.map((field) => [
    `${field} is not signed`,
    `[${FIELDS.join(', ')}]`,
    `[${FIELDS.filter((other) => other !== field)}]`
  ]),
  'client/receipts/no-effect-proof.ts': [
    ['any signature counts', "signature !== '' && isSignedBy", "signature !== '' || false && isSignedBy"],
    ['one signer fewer is enough', 'signers.length < needed', 'signers.length < needed - 1'],
    ['the full id is ignored', 'trusted.named)', 'null)'],
    ['a lone key proves a read', 'options.refusesLoneKey', 'false'],
    ['known validators are ignored', 'options.validators !== undefined', 'false'],
    ['an abandoned branch counts', 'recovery === null || seq > recovery.seq', 'false']
  ],
  'client/receipts/verify.ts': [['a lone key proves an answer', 'options.refusesLoneKey', 'false']],
  'client/receipts/trust.ts': [
    ['only the last signers count', 'groups.sort((a, b) => a.length - b.length)[0]', 'groups.at(-1)']
  ],
  'client/signed/proven-clock.ts': [['a lone key proves the time', 'network, isUntrusted)', 'network, false)']],
  'client/verified/proof-options.ts': [
    ["a trusted node's id is not used", 'newerId ?? network', 'network'],
    ['an older id is taken', '> (own.named?.since ?? -1)', '> -1'],
    ["another network's id is taken", ' && next.bare === own?.bare', ' && own']
  ],
  'client/verified/confirmer.ts': [
    ['questions have no nonce', 'bytesToHex(randomBytes(16))', "''"],
    ['a mark need not be a number', '!staleMs.every(Number.isSafeInteger)', 'false'],
    ['all signers must mark an answer', 'Math.max(0, ...signers', 'Math.min(...signers']
  ],
  'client/verified/reads.ts': [
    ['a read may go back', 'Math.max(after, this.seen.seq)', 'after'],
    ['a read is not remembered', 'this.seen.raise(seq)', '']
  ],
  'client/verified/events.ts': [
    ['a state may go back', '{ after: feed.seen.seq }', '{ after: 0 }'],
    ['a subscription may begin in the past', 'cursor === null ? feed.seen.seq : 0', '0'],
    ['only the stream causes questions', 'most: 15_000', 'most: 1e9'],
    ['no state follows a gap', 'delete last.cursor', '{}'],
    ['stale events pass for live', '&& staleMs > 0', '&& false']
  ],
  'client/verified/trusted-nodes.ts': [
    ['the client returns to a node that is cut off', ' && first.isLive', ''],
    ['the client returns to a node that lags', '>= seq', '>= 0'],
    ['the network may be unknown', 'network === undefined && others.length > 0', 'false']
  ],
  'client/events/feed.ts': [
    ['a read may precede the start', "(this.#cursor === null || type === 'gap')", "(type === 'gap')"],
    ['a read may precede a gap', "(this.#cursor === null || type === 'gap')", '(this.#cursor === null)'],
    ['the stream is believed', 'confirmer !== undefined', 'false'],
    ['a new connection hides the lack of proofs', 'this.#unproven === undefined', 'true'],
    ['a subscription begins without proof', 'this.#cursor !== null || this.#hasBegun', 'true']
  ],
  'client/reading.ts': [
    ['blame for a read is believed', 'checksBlame && host.otherNodes > 0', 'false'],
    ['second opinions are unbounded', 'if (this.#blamed.size > 0)', 'if (false)'],
    ['one node gives all second opinions', 'this.#checks++', '0'],
    ['a timeout hides the lack of a proof', '(unproven ?? error)', 'error']
  ],
  'client/connector.ts': [
    ['a close code is believed', 'if (calls.isUntrusted) this.#lose', 'if (false) this.#lose'],
    ['a handshake is believed', '? withoutClaims(error, url)', '? error'],
    ['the client never returns', 'this.#startProbes()', '']
  ],
  'client/client.ts': [
    [
      "an untrusted node's id is taken",
      'reads.confirmer.start()',
      'reads.confirmer.start(); learnId(this.#options, calls.offer?.fullNetworkId)'
    ],
    [
      'outputs are believed',
      'void calls.takeReply(new Uint8Array(data))',
      'void (calls.takeReply(new Uint8Array(data)) || this.#takeOutput({ bytes: new Uint8Array(data), text: null }))'
    ]
  ],
  'client/signed/batch.ts': [
    ['an answer needs no receipt', '!this.facts.wantsReceipts && !this.#needsProof', '!this.facts.wantsReceipts'],
    ['no effect needs no proof', '|| !this.#needsProof ||', '|| true ||'],
    ['a refusal is believed', 'this.isResumed || this.#hasNeededProof', 'this.isResumed'],
    ['a reason is believed', 'asHearsay(readRefusal(refusal))', 'readRefusal(refusal)'],
    ["a request's ledger is believed", 'reply.isHearsay ? null : reply.seq', 'reply.seq']
  ],
  'client/signed/outbox.ts': [
    ['limits are believed', 'calls.isUntrusted && this.#leavesBadTerms', 'false && this.#leavesBadTerms'],
    ['a slow clock is believed', '!isLate && ', ''],
    ['a fast clock is believed', 'Math.min(terms.nodeMs, maker.clock.nowMs(terms.network))', 'terms.nodeMs'],
    ["a trusted node's slow clock lasts", 'Math.max(this.#believed?.nodeMs ?? 0, ', '(this.#believed?.nodeMs ?? '],
    ['any rate is believed', ' || isStalling', '']
  ],
  'client/signed/in-doubt-batches.ts': [['a withheld request is forgotten', '!batch.mayBeWithheld(error)', 'true']],
  'client/signed/outcome.ts': [['dropped answers are believed', "reply.code === 'answers_dropped'", 'false']],
  'client/signed/sends.ts': [['inputs go unsigned', 'this.options.connection()?.calls.isUntrusted', 'false']],
  'client/files/link.ts': [['a link names any node', 'calls.isUntrusted ? trustedUrl : calls.url', 'calls.url']]
}

export const TRUST_MUTANTS = Object.entries(FAULTS).flatMap(([file, faults]) =>
  faults.map(([name, from, to]) => ({
    name: `trust: ${name}`,
    replacements: [{ file, from, to }],
    test: 'test/unit/client/trust.test.ts'
  }))
)
