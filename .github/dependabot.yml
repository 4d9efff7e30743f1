version: 2

updates:
  - package-ecosystem: npm
    directory: /
    schedule:
      interval: weekly
    # A package joins the first group that it matches. Other major updates come one by one.
    groups:
      # These share interfaces, and src/network/patches depends on their internals.
      libp2p:
        patterns: [libp2p, "@libp2p/*", "@multiformats/*", "datastore-*", interface-datastore, it-pipe, uint8arraylist]
      others:
        patterns: ["*"]
        update-types: [minor, patch]

  - package-ecosystem: github-actions
    directory: /
    schedule:
      interval: monthly
    groups:
      actions:
        patterns: ["*"]
