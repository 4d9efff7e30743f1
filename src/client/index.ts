/** The user client library for browsers, and for any environment with WebSocket and WebCrypto. */

export type { Receipt } from '../base/model/index.js'
export { type ClientEvents, type ClientOptions, HotPocketClient, type Output } from './client.js'
export { type ClientErrorCode, HotPocketClientError } from './errors.js'
export type { ContractEvent, Gap } from './events/messages.js'
export type { SubscribeOptions, Subscription } from './events/subscription.js'
export type { DownloadOptions } from './files/download.js'
export type { LinkOptions } from './files/link.js'
export type { UploadOptions } from './files/uploader.js'
export type { Message } from './frames.js'
export { type KeyPair, type KeyTools, webKeyTools } from './keys.js'
export type { ListSnapshot, LiveList, LiveListOptions } from './live/list.js'
export type { ListRow, PageRequest } from './live/query.js'
export type { LiveValue, LiveValueOptions, ValueSnapshot } from './live/value.js'
export type { Notice } from './messages.js'
export { fromPasskey, type PasskeyOptions } from './passkey.js'
export { QuorumClient, type QuorumOptions } from './quorum-client.js'
export type { ReadOptions } from './reading.js'
export type { CutOff } from './reads.js'
export {
  type Proven,
  ReceiptError,
  type ReceiptErrorCode,
  type VerifyOptions,
  verifyReceipt
} from './receipts/verify.js'
export { fromRecoveryPhrase, toRecoveryPhrase } from './recovery-phrase.js'
export type { OutcomeOptions, RawAnswer, RequestOptions, WithReceipt } from './signed/request.js'
export { formerStoredKeys, loadOrCreateStoredKey, storeKey } from './stored-key.js'
export type { CallOptions } from './waiting.js'
export type { OpenWebSocket, WebSocketLike } from './web-socket.js'
