/** The user client library for browsers, and for any environment with WebSocket and WebCrypto. */

export type { Receipt } from '../base/model/index.ts'
export { type ClientEvents, type ClientOptions, HotPocketClient, type Output } from './client.ts'
export { type ClientErrorCode, HotPocketClientError } from './errors.ts'
export type { ContractEvent, Gap } from './events/messages.ts'
export type { SubscribeOptions, Subscription } from './events/subscription.ts'
export type { DownloadOptions } from './files/download.ts'
export type { LinkOptions } from './files/link.ts'
export type { UploadOptions } from './files/uploader.ts'
export type { Message } from './frames.ts'
export { type KeyPair, type KeyTools, webKeyTools } from './keys.ts'
export type { ListSnapshot, LiveList, LiveListOptions } from './live/list.ts'
export type { ListRow, PageRequest } from './live/query.ts'
export type { LiveValue, LiveValueOptions, ValueSnapshot } from './live/value.ts'
export type { Notice } from './messages.ts'
export { fromPasskey, type PasskeyOptions } from './passkey.ts'
export { QuorumClient, type QuorumOptions } from './quorum-client.ts'
export type { ReadOptions } from './reading.ts'
export type { CutOff } from './reads.ts'
export {
  type Proven,
  ReceiptError,
  type ReceiptErrorCode,
  type VerifyOptions,
  verifyReceipt
} from './receipts/verify.ts'
export { fromRecoveryPhrase, toRecoveryPhrase } from './recovery-phrase.ts'
export type { OutcomeOptions, RawAnswer, RequestOptions, WithReceipt } from './signed/request.ts'
export { formerStoredKeys, loadOrCreateStoredKey, storeKey } from './stored-key.ts'
export type { CallOptions } from './waiting.ts'
export type { OpenWebSocket, WebSocketLike } from './web-socket.ts'
