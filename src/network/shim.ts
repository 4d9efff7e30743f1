/** Every entry point that starts a libp2p node imports this first, so that the global repairs are in place. */
export * from './patches/globals.js'
