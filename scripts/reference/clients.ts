import { likeJavaScript, PYTHON_CLIENT } from './differences.ts'
import { describeExports } from './exports.ts'
import { CLIENT_OMISSIONS } from './omissions.ts'
import { describePython } from './python.ts'

const GROUPS = {
  'Connect, request and read': [
    'HotPocketClient',
    'ClientOptions',
    'Message',
    'CallOptions',
    'ReadOptions',
    'CutOff',
    'RequestOptions',
    'OutcomeOptions'
  ],
  Errors: ['HotPocketClientError', 'ClientErrorCode'],
  Keys: [
    'loadOrCreateKeyFile',
    'loadOrCreateStoredKey',
    'storeKey',
    'formerStoredKeys',
    'fromPasskey',
    'PasskeyOptions',
    'toRecoveryPhrase',
    'fromRecoveryPhrase',
    'KeyPair'
  ],
  Files: ['UploadOptions', 'DownloadOptions', 'LinkOptions'],
  'Seal data': ['seal', 'unseal', 'share', 'SealOptions', 'UnsealOptions', 'SealError', 'SealErrorCode'],
  'Web pages': ['findHome', 'Home', 'keepPage', 'runPageWorker', 'KeptPage'],
  Events: ['Subscription', 'ContractEvent', 'SubscribeOptions', 'Gap'],
  'Live lists and values': [
    'LiveList',
    'LiveListOptions',
    'ListSnapshot',
    'ListRow',
    'PageRequest',
    'LiveValue',
    'LiveValueOptions',
    'ValueSnapshot'
  ],
  Receipts: ['WithReceipt', 'verifyReceipt', 'VerifyOptions', 'Proven', 'ReceiptError', 'ReceiptErrorCode', 'Receipt'],
  'Several nodes': ['QuorumClient', 'QuorumOptions'],
  'Connections and raw outputs': ['ClientEvents', 'Notice', 'Output', 'RawAnswer'],
  'Your own sockets or signer': [
    'wsOpener',
    'OpenWebSocket',
    'WebSocketLike',
    'KeyTools',
    'nodeKeyTools',
    'webKeyTools'
  ]
}

export function describeClient(): string {
  return `# The client library

\`hp-p2p/client\` connects a user to a network, in Node.js and in browsers. [Clients](../clients.md) shows how to use it. Your editor explains the members that this page only declares.

\`loadOrCreateKeyFile\`, \`nodeKeyTools\` and \`wsOpener\` exist only in Node.js. The functions for stored keys and passkeys can be imported anywhere, but work only in browsers.
The exports that [seal data](../privacy.md) come from \`hp-p2p/seal\`, and those for [web pages](#web-pages) from \`hp-p2p/page\`.

A page without a bundler imports \`./hp-client.js\` and \`./hp-seal.js\`, which \`hp-p2p init --with-client\` puts into \`public/\` beside a plain page.

${describeExports(['client/index.d.ts', 'client/node.d.ts', 'client/seal.d.ts', 'client/page/index.d.ts'], GROUPS, CLIENT_OMISSIONS)}`
}

export function describePythonClient(): string {
  return `# The Python client

[Clients](../clients.md#python) shows how to install and use it. Its docstrings explain each call, in your editor or with \`help()\`.

It has no links, live lists, sealing, unsigned inputs or \`QuorumClient\`. It verifies neither receipts nor \`no_effect\`, and does not check [recoveries](../reference/clients.md#a-recovered-network).

${likeJavaScript('../reference/client-library.md')}

${describePython('dist/sdk/hp_client.py', PYTHON_CLIENT, ['Client', 'Key'])}`
}
