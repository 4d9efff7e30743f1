// The page's sources are in web/. Every node serves the result in public/.
export default {
  root: 'web',
  build: {
    outDir: '../public',
    emptyOutDir: true,
    // The page handles the users' keys, so operators must be able to review it. With readable lines and a file name that
    // stays the same, `hp-p2p deploy --dry-run` shows what has changed.
    minify: false,
    rolldownOptions: { output: { entryFileNames: 'assets/[name].js' } },
    // React, the client and `hp-p2p/seal` together exceed Vite's usual warning limit of 500 kB.
    chunkSizeWarningLimit: 2000
  }
}
