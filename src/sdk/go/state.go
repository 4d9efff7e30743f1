// This file has the contract's key-value store, as one execution sees it. A lookup tries this execution's changes, then
// the key files, then the tree on disk. An undo log reverts a failed request, and nothing is written before the end of
// the ledger.

package hp

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"reflect"
	"sort"
	"strings"
)

// State holds JSON values by key. A key is text of at most 250 bytes. A request that fails changes nothing, and a read cannot
// write. The methods return no errors: they panic, which fails only the current request.
type State struct {
	readOnly, isInRequest bool
	tree                  *tree
	files                 *keyFiles
	// The values that this execution has set, by stored key. The empty string marks a deleted key.
	changes map[string]string
	// What the current request has replaced in the changes. Nil stands for nothing.
	undo map[string]*string
	// The keys of the changes are sorted only when a scan needs them.
	sortedKeys   []string
	unsortedKeys map[string]bool
}

func newState(readOnly bool, store *tree, files *keyFiles) *State {
	return &State{readOnly: readOnly, tree: store, files: files, changes: map[string]string{}, undo: map[string]*string{}, unsortedKeys: map[string]bool{}}
}

// Get reads a value into target, as Request.JSON does. It returns false and leaves target alone if the key is missing.
func (s *State) Get(key string, target any) bool {
	s.checkInTime("State.Get")
	value := s.find(keyOf(key))
	if value == "" {
		return false
	}
	data := checkStored(key, value)
	// The state may hold JSON that no other Go value can, such as 1e999. It must stay within reach.
	if raw, isRaw := target.(*json.RawMessage); isRaw {
		*raw = bytes.TrimSpace(data)
	} else if err := fromJSON(data, target); err != nil {
		panic(fmt.Errorf("the value of the key %q cannot be read: %w", key, err))
	}
	return true
}

// Set stores a value as JSON. It fails the request if JSON would drop a field that has a value, such as an unexported one,
// unless that has the tag `json:"-"`. It also fails if a string is not UTF-8, so keep bytes in a []byte.
func (s *State) Set(key string, value any) {
	data := encodeJSON(value)
	if len(data) > MaxValueBytes {
		panic(Refusal(fmt.Sprintf("the value is too large to store: its JSON may have at most %d bytes", MaxValueBytes)))
	}
	lossCheck{isStored: true}.refuse(reflect.ValueOf(value))
	if err := inspectJSON(data).err; err == errHugeNumber {
		panic("JSON cannot hold " + err.Error())
	}
	s.change("State.Set", key, string(data))
}

// Delete removes a key, if it exists.
func (s *State) Delete(key string) { s.change("State.Delete", key, "") }

// Keys returns all keys that begin with prefix, sorted by their bytes. If there can be many, use Range.
func (s *State) Keys(prefix string) []string {
	s.checkInTime("State.Keys")
	keys := []string{}
	s.scan(Range{Prefix: prefix}, func(key, _ string) bool {
		keys = append(keys, textOfKey(key))
		return true
	})
	return keys
}

// Range chooses the keys of State.Range.
type Range struct {
	Prefix string // Only keys that begin with this text.
	From   string // The range begins at this key.
	To     string // The range ends before this key. If it is empty, the range has no end.
	Limit  int    // The most entries in one page. 0 means 100.
}

// Entry is a key with its value.
type Entry struct {
	Key   string          // The whole key, with its prefix.
	Value json.RawMessage // Decode it with json.Unmarshal.
}

// Range returns one page of entries, sorted by the keys' bytes. To get the next page, give next as From. On the last page,
// next is empty.
func (s *State) Range(keys Range) (entries []Entry, next string) {
	s.checkInTime("State.Range")
	if keys.Limit < 0 {
		panic(Refusal("a limit must be a whole number above 0"))
	} else if keys.Limit == 0 {
		keys.Limit = 100
	}
	entries = []Entry{}
	s.scan(keys, func(key, value string) bool {
		if len(entries) == keys.Limit {
			next = textOfKey(key)
			return false
		}
		entries = append(entries, Entry{textOfKey(key), checkStored(textOfKey(key), value)})
		return true
	})
	return entries, next
}

func (s *State) checkInTime(call string) {
	if !s.isInRequest {
		panic(call + " came after its request had ended: wait for every goroutine that a handler starts")
	}
}

func (s *State) find(key string) string {
	if value, changed := s.changes[key]; changed {
		return value
	}
	if name, found := s.files.names[key]; found {
		return readKeyFile(name)
	}
	return s.tree.get(key)
}

func (s *State) change(call, text, value string) {
	s.checkInTime(call)
	if s.readOnly {
		panic(Refusal("a read cannot change the state"))
	}
	key := keyOf(text)
	if before, changed := s.changes[key]; !changed {
		s.undo[key], s.unsortedKeys[key] = nil, true
	} else if _, saved := s.undo[key]; !saved {
		s.undo[key] = &before
	}
	s.changes[key] = value
}

// scan visits stored keys until visit returns false. The lists only suggest keys: a lookup decides whether each one exists.
func (s *State) scan(keys Range, visit func(key, value string) bool) {
	if len(s.unsortedKeys) > 0 {
		s.sortedKeys, s.unsortedKeys = merge(s.sortedKeys, sortedKeys(s.unsortedKeys)), map[string]bool{}
	}
	stem, at, last := keyEscaper.Replace(keys.Prefix), storedKeyOf(keys.From), storedKeyOf(keys.To)
	if at < stem {
		at = stem + "\t"
	}
	for at != "" && strings.HasPrefix(at, stem) {
		var some []string
		some, at = s.keysFrom(at)
		for _, key := range some {
			if !strings.HasPrefix(key, stem) || (keys.To != "" && key >= last) {
				return
			}
			if value := s.find(key); value != "" && !visit(key, value) {
				return
			}
		}
	}
}

// keysFrom returns all keys that any list has from at to before end. An empty end means that there are no more.
func (s *State) keysFrom(at string) (keys []string, end string) {
	const step = 32
	lists, end := s.tree.listsAt(at)
	found := map[string]bool{}
	for _, lines := range append(lists, s.sortedKeys, s.files.keys) {
		if lines = lines[sort.SearchStrings(lines, at):]; len(lines) > step {
			if beyond := keyOfLine(lines[step]); end == "" || beyond < end {
				end = beyond
			}
			lines = lines[:step]
		}
		for _, line := range lines {
			found[keyOfLine(line)] = true
		}
	}
	if keys = sortedKeys(found); end != "" {
		keys = keys[:sort.SearchStrings(keys, end)]
	}
	return keys, end
}

func (s *State) endRequest(isKept bool) {
	for key, before := range s.undo {
		if !isKept && before == nil {
			delete(s.changes, key)
		} else if !isKept {
			s.changes[key] = *before
		}
	}
	s.undo, s.isInRequest = map[string]*string{}, false
}

// moveKeyFiles adds some files' values to the changes, and deletes the files of all changed keys.
func (s *State) moveKeyFiles() {
	for index, size := 0, 0; index < len(s.files.keys) && index < movedFiles && size < movedBytes; index++ {
		key := s.files.keys[index]
		value := s.find(key)
		if size += len(value); value != unreadable {
			s.changes[key] = value
		}
	}
	for key, name := range s.files.names {
		if _, changed := s.changes[key]; changed {
			check(os.Remove(keyFilesDir + name))
		}
	}
	if len(s.files.keys) > 0 && len(must(os.ReadDir(keyFilesDir))) == 0 {
		check(os.Remove(keyFilesDir))
	}
}

func (s *State) save(now int64) {
	s.moveKeyFiles()
	lines := sortedKeys(s.changes)
	for index, key := range lines {
		lines[index] = key + s.changes[key]
	}
	s.tree.apply(lines, now)
}
