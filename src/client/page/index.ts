/** `hp-p2p/page`: for a web page that several organizations serve, each from its own node and address. */
export { findHome, type Home } from './home.ts'
export { type KeptPage, keepPage, runPageWorker } from './worker.ts'
