package hp

import (
	"bytes"
	"encoding/json"
	"unicode/utf8"
)

// Request is one message of a user.
type Request struct {
	User     string // The user's public key, as 64 hex digits.
	Bytes    []byte // The message as the user sent it.
	Text     string // The same bytes as a string.
	ReadOnly bool   // True in a read, which runs on one node and cannot change the state.
}

// JSON parses the message into target. In an `any`, an integer whose digits a float64 would change becomes a json.Number.
// JSON returns a Refusal if the message is not JSON in UTF-8, does not fit target, or is nested more than 128 deep.
func (r *Request) JSON(target any) error {
	data := bytes.TrimPrefix(r.Bytes, byteOrderMark)
	// JSON in UTF-16 has zeros between its letters, and is often valid as UTF-8.
	if zero := bytes.IndexByte(r.Bytes, 0); !utf8.Valid(data) || zero == 0 || zero == 1 {
		return Refusal("the message is not UTF-8")
	}
	if isTooDeep(data) {
		return Refusal("the message is nested too deeply")
	}
	if !json.Valid(data) {
		return Refusal("the message is not JSON")
	}
	if err := fromJSON(data, target); err == errHugeNumber || err == errLoneSurrogate {
		return Refusal("the message has " + err.Error())
	} else if err != nil {
		return Refusal("the message has a value of the wrong type")
	}
	return nil
}
