// The page's sources are in web/. Every node serves the result in public/.
// React, the client and `hp-p2p/seal` together exceed Vite's usual warning limit of 500 kB.
export default { root: 'web', build: { outDir: '../public', emptyOutDir: true, chunkSizeWarningLimit: 1000 } }
