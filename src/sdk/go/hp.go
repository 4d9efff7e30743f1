// Package hp is the hp-p2p contract library for Go 1.27 or later. This file has no dependencies and may be copied (MIT
// licence).
//
//	hp.Serve(func(request *hp.Request, ledger *hp.Ledger) (any, error) { return request.Text, nil })
//
// docs/contracts.md of hp-p2p is the manual, and protocols/messages.md has the formats.
package hp

import (
	"time"
)

// Nodes look for this text in a program, to find its default budget (protocols/retries.md). It is a variable that Serve
// uses, so that the linker keeps it.
var edition = "hp-p2p edition 0.6"

// The library keeps a ledger within these limits, so that only the request that would exceed one fails, and not the whole
// ledger. They are a network's defaults. If your network has other limits, set the variables before you call Serve.
var (
	// The most messages of one user in a ledger. The user gets one error for the rest, which are dropped.
	MaxUserMessages = 4096
	// The most bytes that one user gets in a ledger. Answers may fill 7/8 of it, and Send 3/4.
	MaxUserOutputBytes = 8 << 20
	// The same for all users together, events included.
	MaxOutputBytes = 32 << 20
	// The most events in a ledger.
	MaxEvents = 65536
	// The most bytes of one event, with its topic.
	MaxEventBytes = 65536
	// The most bytes of all events in a ledger.
	MaxAllEventBytes = 4 << 20
	// The most bytes of JSON in one value of the state. Far larger ones would exhaust the program's memory.
	MaxValueBytes = 16 << 20
	// The most scheduled jobs that one ledger runs. The rest wait for the next ledgers, and so do requests.
	MaxJobs = 1000
	// The most messages that one node sends on the party line in a ledger.
	MaxPartyMessages = 4096
	// The most bytes of one message on the party line.
	MaxPartyMessageBytes = 131072
	// The most bytes that one node sends on the party line in a ledger.
	MaxPartyBytes = 4 << 20
	// How long a ledger may wait on the party line in all. This is half of the time that an execution may take.
	MaxPartyWait = 15 * time.Second
)

// Refusal is the error to return if you want to fail a request and tell the user why. Any other error or a panic fails the
// request too, but its text goes only to the contract's log, because the text may differ between nodes.
type Refusal string

// Error returns the text that the user sees.
func (r Refusal) Error() string { return string(r) }

func check(err error) {
	if err != nil {
		panic(err)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}
