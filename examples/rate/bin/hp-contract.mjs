// `hp-p2p init --example rate` replaces this file with the contract library.
