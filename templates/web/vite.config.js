// The page's sources are in web/. build.mjs puts the result into public/, which every node serves.
import { devAddress, withPageSettings } from './settings.mjs'

/** Under `npx vite`, the page comes from Vite's server, and talks to the first node of `hp-p2p dev`. */
const trialSettings = {
  name: 'trial-settings',
  apply: 'serve',
  transformIndexHtml: (html) => withPageSettings(html, { version: null, isTrial: true, ownNode: devAddress() })
}

export default {
  root: 'web',
  plugins: [trialSettings],
  build: {
    outDir: '../public',
    emptyOutDir: true,
    // The page handles the users' keys, so operators must be able to review it. With readable lines and file names that
    // stay the same, `hp-p2p deploy --dry-run` shows what has changed.
    minify: false,
    rolldownOptions: {
      output: {
        entryFileNames: 'assets/[name].js',
        chunkFileNames: 'assets/[name].js',
        assetFileNames: 'assets/[name][extname]'
      }
    },
    // React, the client and `hp-p2p/seal` together exceed Vite's usual warning limit of 500 kB.
    chunkSizeWarningLimit: 2000
  }
}
