/**
 * In an editor, every name has a comment. On a page, many of those only restate the name or an entry nearby. The
 * references still list these names, but without their comments.
 */
export interface Omissions {
  /** The exports whose members users do not need, or know from another export. The text follows the export's comment. */
  brief?: Record<string, string>
  /** The classes and interfaces whose own comment adds nothing to their members. */
  plainTypes: readonly string[]
  /** By class or interface, the members whose declaration says enough. */
  plainMembers: Record<string, readonly string[]>
  /** The exports and members whose rules a guide explains. They keep their first sentence, and link to that section. */
  guides: Record<string, string>
}

export const CLIENT_OMISSIONS: Omissions = {
  brief: {
    Receipt: '',
    Home: 'The visitor’s own `address`, or null if the page must ask. `choose(address)` remembers it, and goes there.',
    KeptPage: 'The `version` of the page, and its other `files` with their hashes.',
    KeyTools: 'A signer of your own, with `createKeyPair` and `sign`.',
    ReceiptErrorCode: '',
    WebSocketLike: '',
    QuorumClient:
      '`QuorumClient.connect(urls, options)` takes `QuorumOptions`, and rejects if fewer than `agree` nodes can be reached. ' +
      'The client has `agree`, and the `request`, `read`, `outcome`, `close`, `publicKey` and `seenSeq` of a `HotPocketClient`.'
  },
  plainTypes: [
    'CallOptions',
    'CutOff',
    'Home',
    'ListRow',
    'KeyPair',
    'KeptPage',
    'ContractEvent',
    'Gap',
    'ListSnapshot',
    'ValueSnapshot',
    'WithReceipt',
    'Proven',
    'Notice',
    'Output',
    'SealError',
    'KeyTools',
    'OutcomeOptions',
    'ClientErrorCode',
    'SealErrorCode',
    'ReceiptError',
    'OpenWebSocket'
  ],
  plainMembers: {
    HotPocketClient: ['on', 'off', 'url', 'challenge', 'isVerifying', 'readRaw', 'close'],
    CutOff: ['seq', 'ageMs'],
    SealOptions: ['subject'],
    UnsealOptions: ['shares'],
    ClientOptions: [
      'signal',
      'connectTimeoutMs',
      'minDelayMs',
      'maxDelayMs',
      'maxUnsentBytes',
      'openWebSocket',
      'keyTools',
      'reconnect',
      'keepOrder',
      'notices'
    ],
    KeyPair: ['publicKey', 'secretKey'],
    HotPocketClientError: ['code', 'url', 'closeCode', 'closeReason', 'seq', 'receipt'],
    PasskeyOptions: ['signal'],
    UploadOptions: ['name', 'type', 'onProgress', 'signal'],
    DownloadOptions: ['onProgress'],
    SealError: ['code'],
    Subscription: ['close'],
    ClientEvents: ['open', 'notice'],
    ContractEvent: ['seq', 'topic', 'value', 'cursor', 'index', 'timeMs'],
    SubscribeOptions: ['signal', 'timeoutMs'],
    Gap: ['code', 'reason'],
    LiveList: ['showMore', 'reread', 'close'],
    ListSnapshot: ['hasMore'],
    ListRow: ['id'],
    LiveListOptions: ['where', 'onMismatch', 'onChange', 'rereadOn'],
    PageRequest: ['where'],
    LiveValue: ['reread', 'close'],
    LiveValueOptions: ['topics', 'onStale', 'onChange'],
    ValueSnapshot: ['value', 'error'],
    WithReceipt: ['answer', 'receipt'],
    Proven: ['network', 'contractId', 'seq', 'timeMs', 'user', 'request', 'isRaw', 'validators', 'signers', 'recovery'],
    ReceiptError: ['code'],
    Notice: ['notice', 'input', 'id', 'ids', 'seq', 'reason'],
    Output: ['bytes', 'text'],
    RawAnswer: ['seq', 'receipt'],
    VerifyOptions: ['validators', 'expect']
  },
  guides: {
    fromPasskey: '../reference/browser-keys.md#passkeys',
    keepPage: '../reference/web-template.md#an-outage',
    verifyReceipt: '../receipts.md#check-one',
    'SubscribeOptions.onBehind': '../reference/clients.md#verified-reads',
    'ClientOptions.patienceMs': '../clients.md#exactly-once',
    fromRecoveryPhrase: '../reference/browser-keys.md#recovery-phrases',
    'HotPocketClient.request': '../clients.md#exactly-once',
    'HotPocketClient.subscribe': '../events.md#subscribe',
    'HotPocketClient.outcome': '../clients.md#requests-in-doubt',
    'HotPocketClient.upload': '../data.md#upload',
    'HotPocketClient.download': '../data.md#download',
    'HotPocketClient.link': '../data.md#download',
    'HotPocketClient.send': '../clients.md#raw-inputs-and-outputs',
    'RequestOptions.receipt': '../receipts.md#get-one',
    'RequestOptions.onTicket': '../clients.md#after-a-crash',
    'Subscription.cursor': '../events.md#resume-from-a-cursor',
    share: '../privacy.md#add-a-reader',
    toRecoveryPhrase: '../reference/browser-keys.md#recovery-phrases',
    'ClientOptions.recoveries': '../reference/clients.md#a-recovered-network',
    'ClientOptions.trust': '../clients.md#using-an-untrusted-node',
    loadOrCreateStoredKey: '../clients.md#browser',
    'HotPocketClient.liveList': '../events.md#live-lists',
    'HotPocketClient.read': '../clients.md#what-a-read-sees',
    'HotPocketClientError.ticket': '../clients.md#requests-in-doubt',
    'SubscribeOptions.read': '../events.md#snapshot-then-subscribe',
    'SubscribeOptions.onGap': '../events.md#gaps',
    'PasskeyOptions.domain': '../reference/browser-keys.md#passkeys',
    'VerifyOptions.network': '../receipts.md#the-networks-id',
    'VerifyOptions.recoveries': '../reference/recovery.md#receipts-after-a-recovery',
    'LiveListOptions.onStale': '../events.md#live-lists',
    'UploadOptions.onTicket': '../clients.md#after-a-crash',
    'ReadOptions.onCutOff': '../clients.md#what-a-read-sees'
  }
}

export const CONTRACT_OMISSIONS: Omissions = {
  plainTypes: ['Request', 'RangeOptions', 'Range', 'Page', 'Job', 'TestValidator'],
  plainMembers: {
    Request: ['bytes', 'readOnly'],
    Ledger: ['state', 'files', 'hash', 'unschedule'],
    State: ['delete', 'range'],
    Files: ['delete'],
    TestNetwork: ['inspect', 'validators'],
    TestUser: ['read', 'keyPair', 'upload', 'download'],
    RangeOptions: ['prefix'],
    Range: ['entries', 'next'],
    Database: ['exec', 'prepare'],
    Statement: ['run', 'get', 'all', 'close'],
    UploadedFile: ['id', 'name', 'type', 'size'],
    FileAnswer: ['name', 'type', 'size'],
    TestValidator: ['key']
  },
  guides: {
    'ServeOptions.gate': '../contracts.md#keep-strangers-out-of-the-history',
    'ServeOptions.mayUpload': '../data.md#files',
    'TestNetwork.advanceToJob': '../jobs.md#test-a-job',
    'TestUser.eventsOn': '../events.md#public-topics',
    'ServeOptions.jobs': '../jobs.md',
    'ServeOptions.migrations': '../data.md#migrations',
    Handler: '../contracts.md#refuse-a-request',
    Refusal: '../contracts.md#refuse-a-request',
    'Ledger.emitTo': '../events.md#private-events',
    'Ledger.db': '../data.md#sqlite',
    'State.get': '../data.md#key-value-state',
    Database: '../reference/sqlite.md',
    Files: '../data.md#files',
    'PartyLine.median': '../contracts.md#the-party-line',
    'PartyLine.collect': '../contracts.md#a-multisig',
    announce: '../reference/web-template.md#live-lists',
    startNetwork: '../testing.md',
    'TestOptions.validators': '../testing.md#several-validators'
  }
}
