// This file reads keys of the State that are stored as one JSON file each, and has helpers to check keys and values.

package hp

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"net/url"
	"os"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"
)

// One ledger moves no more key files than this, so that it stays well within its time.
const keyFilesDir, movedFiles, movedBytes = "state/kv/", 10000, 32 << 20

// keyFiles is the store of one file for each key, which release 0.2 wrote and which is handy as an initial state. Such
// a file takes precedence over the tree, until a ledger has moved its value there.
type keyFiles struct {
	names map[string]string
	keys  []string
}

var (
	escapeInName = regexp.MustCompile(`%[0-7][0-9A-F]`)
	// People save such files with a byte order mark, indentation and line ends.
	layoutOfFile = strings.NewReplacer("\t", "", "\r", "", "\n", "")
)

// This stands for a file that is not JSON in UTF-8. It is no JSON either, so Get names the key. Such a file is not moved.
const unreadable = "?"

func readKeyFile(name string) string {
	data := bytes.TrimPrefix(must(os.ReadFile(keyFilesDir+name)), byteOrderMark)
	if !utf8.Valid(data) || !json.Valid(data) {
		return unreadable
	}
	return layoutOfFile.Replace(string(data))
}

func checkStored(key, value string) []byte {
	data := []byte(value)
	if !utf8.Valid(data) || !json.Valid(data) {
		panic(fmt.Sprintf("the value of the key %q cannot be read as JSON in UTF-8: set or delete the key", key))
	}
	return data
}

func listKeyFiles() *keyFiles {
	files := &keyFiles{names: map[string]string{}}
	unescape := func(escape string) string { return must(url.PathUnescape(escape)) }
	for _, entry := range listIfThere(keyFilesDir) {
		if name := strings.TrimSuffix(entry.Name(), ".json"); name != entry.Name() {
			files.names[storedKeyOf(escapeInName.ReplaceAllStringFunc(name, unescape))] = entry.Name()
		}
	}
	files.keys = sortedKeys(files.names)
	return files
}

func sortedKeys[Value any](values map[string]Value) []string {
	return slices.Sorted(maps.Keys(values))
}

func keyOf(text string) string {
	if len(text) > 250 || !utf8.ValidString(text) {
		panic(Refusal("a key must be text of at most 250 bytes"))
	}
	return storedKeyOf(text)
}
