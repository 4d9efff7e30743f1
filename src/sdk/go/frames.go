// This file has the encodings between the node and the contract: the party line's messages on their descriptors, and
// the users' messages and answers. A user's message is a plain line or a frame with an id. protocols/messages.md has
// the format.

package hp

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"os"
	"regexp"
	"strings"
	"sync"
	"syscall"
	"time"
	"unicode/utf8"
)

// frame is a message from the node. That of the party line has its sender as the key.
type frame struct{ kind, key, body string }

// line carries the party line's messages of one ledger.
type line struct {
	send     func(message string)
	arrivals func() <-chan frame
}

func lineOfDescriptors(fds [2]uintptr) *line {
	source, target := os.NewFile(fds[0], "party line"), os.NewFile(fds[1], "party line")
	arrivals, once := make(chan frame), sync.Once{}
	listen := func() {
		for reader := bufio.NewReader(source); ; {
			length, node := 0, ""
			if _, err := fmt.Fscanf(reader, "Length: %d\nPubkey: %s\n\n", &length, &node); err != nil {
				return
			}
			data := make([]byte, length)
			if _, err := io.ReadFull(reader, data); err != nil {
				return
			}
			arrivals <- frame{"party", node, string(data)}
		}
	}
	return &line{
		send: func(message string) {
			_, err := target.WriteString(message)
			// Where Linux would block on a full queue, macOS fails.
			for ; errors.Is(err, syscall.ENOBUFS); _, err = target.WriteString(message) {
				time.Sleep(time.Millisecond)
			}
			check(err)
		},
		arrivals: func() <-chan frame {
			once.Do(func() { go listen() })
			return arrivals
		},
	}
}

type message struct {
	id, payload string // A plain line has no id.
	quote       string // The frame itself, if the user asked to have it repeated before the answer.
	refusal     Refusal
}

var (
	linePattern = regexp.MustCompile(`\x1e[^\x1e\n]*\n?|[^\x1e\n]+`)
	headPattern = regexp.MustCompile(`^\x1e([\w-]{1,64}) (request|confirm) `)
	escaper     = strings.NewReplacer(`\`, `\\`, "\n", `\n`, "\x1e", `\s`)
	unescaper   = strings.NewReplacer(`\\`, `\`, `\n`, "\n", `\s`, "\x1e")
)

func splitMessages(input string) (messages []message) {
	for index, line := range linePattern.FindAllString(input, MaxUserMessages+1) {
		next := message{payload: strings.TrimSuffix(line, "\r")}
		if head := headPattern.FindStringSubmatch(line); head != nil {
			next = message{id: head[1], payload: unescaper.Replace(strings.TrimSuffix(line[len(head[0]):], "\n"))}
			if head[0]+escaper.Replace(next.payload)+"\n" != line {
				next.refusal = "malformed frame"
			} else if head[2] == "confirm" {
				next.quote = line
			}
		} else if line[0] == '\x1e' {
			next = message{id: "-", refusal: "malformed frame"}
		}
		if index == MaxUserMessages {
			next.refusal = "too many messages in one ledger"
		}
		messages = append(messages, next)
	}
	return messages
}

func encode(id string, value any, raw bool) string {
	var kind, prefix, payload string
	switch value := value.(type) {
	case Refusal:
		kind, prefix, payload = "error", "error: ", string(value)
	case string:
		if kind, payload = "text", value; !utf8.ValidString(value) {
			kind = "bytes"
		}
	case []byte:
		kind, payload = "bytes", string(value)
	default:
		kind, payload = "json", string(toJSON(value))
	}
	switch {
	case value == nil && (raw || id == ""):
		return ""
	case raw:
		return prefix + payload
	// A plain answer must not pass for several messages, a frame or a node's notice.
	case id == "" && !strings.ContainsAny(payload, "\n\x1e") && !strings.HasPrefix(prefix+payload, `{"hotpocket":`):
		return prefix + payload + "\n"
	case id == "":
		id = "-"
	}
	return "\x1e" + id + " " + kind + " " + escaper.Replace(payload) + "\n"
}
