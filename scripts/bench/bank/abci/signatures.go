package main

import (
	"crypto/sha256"

	"github.com/cometbft/cometbft/crypto/ed25519"
)

// A signed transaction is the user's public key, the signature of the command, and the command.
const headBytes = ed25519.PubKeySize + ed25519.SignatureSize

const badSignature = Refusal("bad signature")

// Verifier verifies each transaction once: for the mempool, or else when a block brings one that the mempool has not
// seen. The Cosmos SDK verifies in both places.
type Verifier struct{ inMempool map[[sha256.Size]byte]bool }

func NewVerifier() *Verifier { return &Verifier{map[[sha256.Size]byte]bool{}} }

func isAuthentic(transaction []byte) bool {
	if len(transaction) < headBytes {
		return false
	}
	key := ed25519.PubKey(transaction[:ed25519.PubKeySize])
	return key.VerifySignature(transaction[headBytes:], transaction[ed25519.PubKeySize:headBytes])
}

// Admit decides whether a transaction may enter the mempool.
func (verifier *Verifier) Admit(transaction []byte) error {
	if !isAuthentic(transaction) {
		return badSignature
	}
	verifier.inMempool[sha256.Sum256(transaction)] = true
	return nil
}

// Open returns the command of a transaction in a block.
func (verifier *Verifier) Open(transaction []byte) ([]byte, error) {
	id := sha256.Sum256(transaction)
	if !verifier.inMempool[id] && !isAuthentic(transaction) {
		return nil, badSignature
	}
	delete(verifier.inMempool, id)
	return transaction[headBytes:], nil
}
