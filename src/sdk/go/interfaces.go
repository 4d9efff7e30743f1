// This file has the two ways in which a node runs a contract. With serveOnce, the process serves one ledger or read
// over the descriptors that standard input lists. With serveResident, it stays alive and exchanges frames with the
// node.

package hp

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"strconv"
	"strings"
)

func serveOnce(given facts, npl [2]uintptr, users map[string][2]uintptr, handle Handler, options Options) {
	l := newLedger(given, sortedKeys(users), newTree(treeDir), lineOfDescriptors(npl), options.Raw)
	l.execute(func(user string) string {
		return string(must(io.ReadAll(os.NewFile(users[user][0], "input"))))
	}, handle, options)
	for user, output := range l.outputs {
		if len(output) > 0 {
			must(os.NewFile(users[user][1], "output").Write(output))
		}
	}
	if len(l.events) > 0 {
		must(os.NewFile(uintptr(given.Events.(float64)), "events").Write(l.events))
	}
}

// readFrames exits the process when the node has no more work. protocols/resident.md of hp-p2p describes the frames.
func readFrames(source *os.File, frames chan<- frame) {
	for reader := bufio.NewReaderSize(source, 1<<16); ; {
		head, err := reader.ReadString('\n')
		if err != nil {
			os.Exit(0)
		}
		words := strings.Fields(head)
		body := make([]byte, must(strconv.Atoi(words[2])))
		must(io.ReadFull(reader, body))
		frames <- frame{words[0], words[1], string(body)}
	}
}

func serveResident(fds [2]uintptr, handle Handler, options Options) {
	frames, target := make(chan frame, 64), bufio.NewWriterSize(os.NewFile(fds[1], "node"), 1<<16)
	go readFrames(os.NewFile(fds[0], "node"), frames)
	party := &line{arrivals: func() <-chan frame { return frames }, send: func(message string) {
		fmt.Fprintf(target, "party - %d\n%s", len(message), message)
		check(target.Flush())
	}}
	store, inputs, seen := newTree(treeDir), map[string]string{}, ""
	for next := range frames {
		if next.kind == "input" {
			inputs[next.key] = next.body
		}
		if next.kind != "ledger" {
			continue
		}
		var given struct {
			facts
			Users []string
			State string
		}
		check(json.Unmarshal([]byte(next.body), &given))
		if given.State != seen {
			store.root = nil
		}
		l := newLedger(given.facts, given.Users, store, party, options.Raw)
		l.execute(func(user string) string { return inputs[user] }, handle, options)
		for user, output := range l.outputs {
			if len(output) > 0 {
				fmt.Fprintf(target, "output %s %d\n%s", user, len(output), output)
			}
		}
		if len(l.events) > 0 {
			fmt.Fprintf(target, "events - %d\n%s", len(l.events), l.events)
		}
		fmt.Fprint(target, "done - 0\n")
		check(target.Flush())
		inputs, seen = map[string]string{}, given.State
	}
}

// ServeWith is Serve with options.
func ServeWith(handle Handler, options Options) {
	var given struct {
		facts
		NPL      [2]uintptr
		User     map[string][2]uintptr
		Resident *[2]uintptr
	}
	isRead := must(os.Stdin.Stat()).Mode()&os.ModeCharDevice == 0 && json.NewDecoder(os.Stdin).Decode(&given) == nil
	switch {
	case isRead && given.Resident != nil:
		serveResident(*given.Resident, handle, options)
	case isRead && given.User != nil:
		serveOnce(given.facts, given.NPL, given.User, handle, options)
	default:
		fmt.Fprintf(os.Stderr, "%s: a node with the fdlist interface must start this contract: try `hp-p2p dev`\n", edition)
		os.Exit(1)
	}
}
