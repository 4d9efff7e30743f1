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
    ReceiptErrorCode: '',
    WebSocketLike: '',
    QuorumClient:
      '`QuorumClient.connect(urls, options)` takes `QuorumOptions`, and rejects if fewer than `agree` nodes can be reached. ' +
      'The client has `agree`, and the `request`, `read`, `outcome`, `close`, `publicKey` and `seenSeq` of a `HotPocketClient`.'
  },
  plainTypes: [
    'CallOptions',
    'CutOff',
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
    HotPocketClient: ['on', 'off', 'url', 'challenge'],
    ClientOptions: [
      'signal',
      'connectTimeoutMs',
      'minDelayMs',
      'maxDelayMs',
      'maxUnsentBytes',
      'openWebSocket',
      'keyTools'
    ],
    KeyPair: ['publicKey'],
    HotPocketClientError: ['code', 'url', 'closeCode', 'closeReason'],
    PasskeyOptions: ['signal'],
    UploadOptions: ['name', 'type', 'onProgress', 'signal'],
    DownloadOptions: ['onProgress'],
    SealError: ['code'],
    Subscription: ['close'],
    ContractEvent: ['seq', 'topic', 'value', 'cursor'],
    SubscribeOptions: ['signal'],
    Gap: ['code', 'reason'],
    LiveList: ['showMore', 'reread', 'close'],
    ListSnapshot: ['hasMore'],
    ListRow: ['id'],
    LiveListOptions: ['where'],
    PageRequest: ['where'],
    LiveValue: ['reread', 'close'],
    LiveValueOptions: ['onStale', 'onChange'],
    ValueSnapshot: ['value', 'error'],
    WithReceipt: ['answer', 'receipt'],
    Proven: ['contractId', 'seq', 'timeMs', 'user', 'validators', 'recovery'],
    ReceiptError: ['code'],
    Notice: ['seq', 'reason'],
    Output: ['bytes'],
    RawAnswer: ['seq', 'receipt'],
    VerifyOptions: ['validators'],
    KeyTools: ['createKeyPair']
  },
  guides: {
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
    'Proven.isRaw': '../receipts.md#what-a-receipt-reveals'
  }
}

export const CONTRACT_OMISSIONS: Omissions = {
  plainTypes: ['Request', 'RangeOptions', 'Range', 'Page', 'Job', 'TestValidator'],
  plainMembers: {
    Request: ['bytes'],
    Ledger: ['state', 'files', 'unschedule'],
    State: ['delete'],
    Files: ['delete'],
    TestUser: ['read'],
    RangeOptions: ['prefix'],
    Range: ['entries', 'next'],
    Database: ['exec', 'prepare'],
    Statement: ['run', 'get', 'all'],
    UploadedFile: ['name', 'size'],
    FileAnswer: ['name', 'type', 'size'],
    TestValidator: ['key']
  },
  guides: {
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
