// Package hp is the hp-p2p contract library for Go 1.19 or later. This file has no dependencies and may be copied (MIT
// licence).
//
//	hp.Serve(func(request *hp.Request, ledger *hp.Ledger) (any, error) { return request.Text, nil })
//
// docs/contracts.md of hp-p2p is the manual, and protocols/messages.md has the formats.
package hp

import (
	"bufio"
	"bytes"
	"crypto/sha256"
	"encoding"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"net/url"
	"os"
	"reflect"
	"regexp"
	"runtime"
	"runtime/debug"
	"sort"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
	"unicode/utf8"
)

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

// toJSON leaves <, > and & as they are, which json.Marshal would escape.
func toJSON(value any) []byte {
	var text bytes.Buffer
	encoder := json.NewEncoder(&text)
	encoder.SetEscapeHTML(false)
	check(encoder.Encode(value))
	data := bytes.TrimSuffix(text.Bytes(), []byte("\n"))
	// The walk is slow, so it runs only where a loss may have left its trace.
	if bytes.Contains(data, []byte("{}")) || bytes.Contains(data, []byte(`\ufffd`)) {
		refuseLossy(reflect.ValueOf(value))
	}
	if !utf8.Valid(data) {
		panic(textNotUTF8)
	}
	return data
}

// Such text mostly stems from a message in another encoding, so the user is told.
const textNotUTF8 = Refusal("a text is not UTF-8")

// refuseLossy panics at a struct of which JSON would silently keep nothing, and at a string whose bytes it would replace.
func refuseLossy(value reflect.Value) {
	if !value.IsValid() || !value.CanInterface() {
		return
	}
	subject := value
	if value.CanAddr() && value.Kind() == reflect.Struct {
		subject = value.Addr()
	}
	switch subject.Interface().(type) {
	case json.Marshaler, encoding.TextMarshaler, []byte:
		return
	}
	switch value.Kind() {
	case reflect.String:
		if !utf8.ValidString(value.String()) {
			panic(textNotUTF8)
		}
	case reflect.Pointer, reflect.Interface:
		refuseLossy(value.Elem())
	case reflect.Slice, reflect.Array:
		for index := 0; index < value.Len(); index++ {
			refuseLossy(value.Index(index))
		}
	case reflect.Map:
		for entry := value.MapRange(); entry.Next(); {
			refuseLossy(entry.Key())
			refuseLossy(entry.Value())
		}
	case reflect.Struct:
		isHidden := value.NumField() > 0
		for index := 0; index < value.NumField(); index++ {
			field := value.Type().Field(index)
			isHidden = isHidden && !field.IsExported() && !field.Anonymous
			if field.Tag.Get("json") == "-" {
				continue
			} else if inner := reflect.Indirect(value.Field(index)); !field.Anonymous || inner.Kind() != reflect.Struct {
				refuseLossy(value.Field(index))
			} else {
				// An embedded struct, such as a mutex, may well have nothing to show.
				for at := 0; at < inner.NumField(); at++ {
					if inner.Type().Field(at).Tag.Get("json") != "-" {
						refuseLossy(inner.Field(at))
					}
				}
			}
		}
		if isHidden {
			panic(fmt.Sprintf("JSON cannot hold a %v: begin the names of its fields with capitals", value.Type()))
		}
	}
}

// The longest integer that every library reads. Python refuses longer ones.
const maxDigits = 4300

var (
	errHugeNumber    = errors.New("a number that is too large")
	errLoneSurrogate = errors.New("half of a surrogate pair, which a Go string cannot hold")
)

// losesDigits is true for an integer that a float64 would write with other digits.
func losesDigits(number string) bool {
	digits := strings.TrimPrefix(number, "-")
	if len(digits) <= 15 || strings.ContainsAny(digits, ".eE") {
		return false
	}
	float, _ := strconv.ParseFloat(digits, 64)
	return float >= 1e21 || strconv.FormatFloat(float, 'f', -1, 64) != digits
}

// inspectJSON looks through valid JSON for what json.Unmarshal would change without an error.
func inspectJSON(data []byte) (hasLongInteger bool, err error) {
	surrogateAt := func(at int) rune {
		if !bytes.HasPrefix(data[at:], []byte(`\u`)) {
			return 0
		}
		return rune(must(strconv.ParseUint(string(data[at+2:at+6]), 16, 16))) & 0xfc00
	}
	for at, quoted := 0, false; at < len(data); at++ {
		switch character := data[at]; {
		case character == '\\':
			if half := surrogateAt(at); half == 0xd800 && surrogateAt(at+6) == 0xdc00 {
				at += 6
			} else if half == 0xd800 || half == 0xdc00 {
				err = errLoneSurrogate
			}
			at++
		case character == '"':
			quoted = !quoted
		case !quoted && character >= '0' && character <= '9':
			number := data[at : len(data)-len(bytes.TrimLeft(data[at:], "0123456789.eE+-"))]
			if at += len(number) - 1; bytes.ContainsAny(number, ".eE") {
				if _, fault := strconv.ParseFloat(string(number), 64); fault != nil {
					return false, errHugeNumber
				}
			} else if len(number) > maxDigits {
				return false, errHugeNumber
			} else if len(number) > 15 {
				hasLongInteger = hasLongInteger || losesDigits(string(number))
			}
		}
	}
	return hasLongInteger, err
}

// fromJSON is json.Unmarshal for valid JSON, except that it changes no text, and no integer that goes into an `any`.
func fromJSON(data []byte, target any) error {
	hasLongInteger, err := inspectJSON(data)
	if _, isRaw := target.(*json.RawMessage); err != nil && !(isRaw && err == errLoneSurrogate) {
		return err
	} else if !hasLongInteger {
		return json.Unmarshal(data, target)
	}
	decoder := json.NewDecoder(bytes.NewReader(data))
	decoder.UseNumber()
	if err := decoder.Decode(target); err != nil {
		return err
	}
	restoreFloats(reflect.ValueOf(target), map[uintptr]bool{})
	return nil
}

// restoreFloats turns each json.Number in an `any` into the usual float64, unless that would lose digits.
func restoreFloats(value reflect.Value, above map[uintptr]bool) {
	switch value.Kind() {
	case reflect.Pointer:
		// The target may have come with pointers that lead in a circle.
		if address := value.Pointer(); !above[address] {
			above[address] = true
			restoreFloats(value.Elem(), above)
			delete(above, address)
		}
	case reflect.Interface:
		if !value.CanSet() {
			return
		} else if number, isNumber := value.Interface().(json.Number); !isNumber {
			restoreFloats(value.Elem(), above)
		} else if value.NumMethod() == 0 && !losesDigits(string(number)) {
			value.Set(reflect.ValueOf(must(number.Float64())))
		}
	case reflect.Slice, reflect.Array:
		for index := 0; index < value.Len(); index++ {
			restoreFloats(value.Index(index), above)
		}
	case reflect.Map:
		for entry := value.MapRange(); entry.Next(); {
			member := reflect.New(value.Type().Elem()).Elem()
			member.Set(entry.Value())
			restoreFloats(member, above)
			value.SetMapIndex(entry.Key(), member)
		}
	case reflect.Struct:
		for index := 0; index < value.NumField(); index++ {
			field, member := value.Type().Field(index), value.Field(index)
			if field.IsExported() || (field.Anonymous && reflect.Indirect(member).Kind() == reflect.Struct) {
				restoreFloats(member, above)
			}
		}
	}
}

// People save files with this mark, and send such files.
var byteOrderMark = []byte("\ufeff")

// Runtimes give up on deep JSON at different depths, so a user could otherwise make the nodes' results differ.
const maxJSONDepth = 128

func isTooDeep(data []byte) bool {
	depth, quoted := 0, false
	for at := 0; at < len(data) && depth <= maxJSONDepth; at++ {
		switch character := data[at]; {
		case character == '\\':
			at++
		case character == '"':
			quoted = !quoted
		case !quoted && (character == '[' || character == '{'):
			depth++
		case !quoted && (character == ']' || character == '}'):
			depth--
		}
	}
	return depth > maxJSONDepth
}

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

// The store consists of sorted lists of lines "<key>\t<value>". A stored key ends with its tab, which sorts before every
// byte of a key. protocols/key-value.md of hp-p2p has the format.

// Control characters are escaped in a way that keeps the order of keys.
var keyEscaper, keyUnescaper = func() (*strings.Replacer, *strings.Replacer) {
	var there, back []string
	for control := rune(0); control < 0x20; control++ {
		plain, escaped := string(control), "\x1f"+string(control+64)
		there, back = append(there, plain, escaped), append(back, escaped, plain)
	}
	return strings.NewReplacer(there...), strings.NewReplacer(back...)
}()

func storedKeyOf(text string) string { return keyEscaper.Replace(text) + "\t" }
func textOfKey(key string) string    { return keyUnescaper.Replace(key[:len(key)-1]) }
func keyOfLine(line string) string   { return line[:strings.IndexByte(line, '\t')+1] }
func divideUp(a, b int) int          { return (a + b - 1) / b }

func bytesOf(lines []string) int {
	size := len(lines)
	for _, line := range lines {
		size += len(line)
	}
	return size
}

// merge lets each change replace the line with its key, or puts it in its place.
func merge(lines, changes []string) []string {
	merged := make([]string, 0, len(lines)+len(changes))
	for _, change := range changes {
		key := keyOfLine(change)
		end := sort.SearchStrings(lines, key)
		merged, lines = append(append(merged, lines[:end]...), change), lines[end:]
		if len(lines) > 0 && strings.HasPrefix(lines[0], key) {
			lines = lines[1:]
		}
	}
	return append(merged, lines...)
}

// A node of the tree. Each line of children has a child's lowest key and the name of its file. A line that ends with a tab
// marks a deleted key.
type node struct {
	children, lines []string
	cachedBytes     int
}

func damaged(name string) string {
	return treeDir + name + " is damaged: it is cut short, or is no file of the store"
}

func parseNode(name, text string) *node {
	lines := strings.Split(strings.TrimSuffix(text, "\n"), "\n")
	count, err := strconv.ParseUint(lines[0], 10, 31)
	if err != nil || int(count) >= len(lines) || !strings.HasSuffix(text, "\n") {
		panic(damaged(name))
	}
	return &node{children: lines[1 : 1+count], lines: lines[1+count:]}
}

// isThere is false only for a path that does not exist. Any other fault is an error.
func isThere(path string) bool {
	_, err := os.Lstat(path)
	return !os.IsNotExist(err) && must(true, err)
}

// listIfThere allows that a program has a file of its own by the folder's name.
func listIfThere(dir string) []os.DirEntry {
	if dir = strings.TrimSuffix(dir, "/"); !isThere(dir) || !must(os.Stat(dir)).IsDir() {
		return nil
	}
	return must(os.ReadDir(dir))
}

func (n *node) format() string {
	return strings.Join(append(append([]string{strconv.Itoa(len(n.children))}, n.children...), n.lines...), "\n") + "\n"
}

func (n *node) childAt(key string) int { return sort.SearchStrings(n.children[1:], key+"~") }

// cut divides an inner node into nodes of size children each.
func (n *node) cut(size int) (parts []*node) {
	children, lines := n.children, n.lines
	for len(children) > size {
		end := sort.SearchStrings(lines, keyOfLine(children[size]))
		parts = append(parts, &node{children: children[:size], lines: lines[:end]})
		children, lines = children[size:], lines[end:]
	}
	return append(parts, &node{children: children, lines: lines})
}

func (n *node) split() (parts []*node) {
	if count := len(n.children); count > 0 {
		return n.cut(divideUp(count, divideUp(count, fanout)))
	}
	var lines []string
	for _, line := range n.lines {
		if !strings.HasSuffix(line, "\t") {
			lines = append(lines, line)
		}
	}
	total, size := bytesOf(lines), 0
	for _, line := range lines {
		// A large value gets a file of its own, so that its neighbours change without it.
		if parts == nil || size >= divideUp(total, divideUp(total, leafBytes)) || len(line) >= leafBytes {
			parts, size = append(parts, &node{}), 0
		}
		leaf := parts[len(parts)-1]
		leaf.lines, size = append(leaf.lines, line), size+len(line)+1
	}
	return parts
}

const (
	treeDir                                 = "state/kv.tree/"
	bufferBytes, leafBytes, fanout          = 65536, 131072, 16
	cacheBytes, lineOverhead, loadsPerSweep = 48 << 20, 16, 32
)

// tree is a B-epsilon tree of small files: changes wait in inner nodes, and move down in batches.
type tree struct {
	// Only the root's file ever changes, and no name is used twice. So the cache stays true from ledger to ledger.
	cache                        map[string]*node
	cachedBytes, loads, nextName int
	format                       string
	root                         *node
}

var headOfRoot = regexp.MustCompile(`^kv\d+ `)

func readRoot() string {
	if isThere(treeDir + "root") {
		return string(must(os.ReadFile(treeDir + "root")))
	}
	for _, entry := range listIfThere(treeDir) {
		if strings.Trim(entry.Name(), "0123456789") == "" {
			panic(treeDir + "root is missing, although the store has other files")
		}
	}
	return "kv1 1\n0\n"
}

func (t *tree) getRoot() *node {
	if t.root == nil {
		head, text, _ := strings.Cut(readRoot(), "\n")
		// The library for Node.js begins the second format. A store keeps the one that it has.
		format, next, _ := strings.Cut(head, " ")
		if headOfRoot.MatchString(head) && format != "kv1" && format != "kv2" {
			panic(treeDir + "root has a later format: use a newer library")
		}
		nextName, err := strconv.Atoi(next)
		if err != nil || !headOfRoot.MatchString(head) {
			panic(damaged("root"))
		}
		t.format, t.nextName, t.root = format, nextName, parseNode("root", text)
	}
	return t.root
}

// get returns the empty string for a key that is missing.
func (t *tree) get(key string) string {
	for n := t.getRoot(); ; n = t.load(n.children[n.childAt(key)]) {
		if index := sort.SearchStrings(n.lines, key); index < len(n.lines) && strings.HasPrefix(n.lines[index], key) {
			return strings.TrimRight(n.lines[index][len(key):], "\t")
		}
		if len(n.children) == 0 {
			return ""
		}
	}
}

// listsAt returns the lists that may hold keys from key on, and the key from which on other lists are needed, if any.
func (t *tree) listsAt(key string) (lists [][]string, end string) {
	for n := t.getRoot(); ; n = t.load(n.children[n.childAt(key)]) {
		if lists = append(lists, n.lines); len(n.children) == 0 {
			return lists, end
		}
		if next := n.childAt(key) + 1; next < len(n.children) {
			end = keyOfLine(n.children[next])
		}
	}
}

// A deletion's mark has a tab for this many bytes of the value, so that marks move down soon where they free much.
const bytesPerMark = 4

// withMarks weighs the deletions among the lines. A key that is missing needs no mark.
func (t *tree) withMarks(lines []string) (changes []string) {
	for _, line := range lines {
		if !strings.HasSuffix(line, "\t") {
			changes = append(changes, line)
		} else if size := len(t.get(line)); size > bufferBytes*bytesPerMark {
			changes = append(changes, line+strings.Repeat("\t", bufferBytes))
		} else if size > 0 {
			changes = append(changes, line+strings.Repeat("\t", size/bytesPerMark))
		}
	}
	return changes
}

// apply writes sorted changes to the files.
func (t *tree) apply(lines []string) {
	changes := t.withMarks(lines)
	if len(changes) == 0 {
		return
	}
	check(os.MkdirAll(treeDir, 0o755))
	nodes := t.update(t.getRoot(), changes)
	for len(nodes) > 1 {
		nodes = (&node{children: t.store(nodes, "\t")}).split()
	}
	t.root = append(nodes, &node{})[0]
	// ext4 writes a file to the disk at once if it was emptied first, so the old text is overwritten instead.
	file := must(os.OpenFile(treeDir+"root", os.O_WRONLY|os.O_CREATE, 0o644))
	check(file.Truncate(int64(must(fmt.Fprintf(file, "%s %d\n%s", t.format, t.nextName, t.root.format())))))
	check(file.Close())
}

// update returns the nodes that take the place of old.
func (t *tree) update(old *node, changes []string) []*node {
	n := &node{children: old.children, lines: merge(old.lines, changes)}
	excess := bytesOf(n.lines) - bufferBytes
	if len(n.children) == 0 || excess <= 0 {
		return n.split()
	}
	parts := n.cut(1)
	fullest := append([]*node{}, parts...)
	sort.SliceStable(fullest, func(i, j int) bool { return bytesOf(fullest[i].lines) > bytesOf(fullest[j].lines) })
	for ; excess > 0; fullest = fullest[1:] {
		part := fullest[0]
		start, name, _ := strings.Cut(part.children[0], "\t")
		nodes := t.update(t.load(part.children[0]), part.lines)
		t.forget(name)
		check(os.Remove(treeDir + name))
		excess -= bytesOf(part.lines)
		part.children, part.lines = t.store(nodes, start+"\t"), nil
	}
	n = &node{}
	for _, part := range parts {
		n.children, n.lines = append(n.children, part.children...), append(n.lines, part.lines...)
	}
	return n.split()
}

// store writes new files, and returns their lines for the parent. The first one begins at start.
func (t *tree) store(nodes []*node, start string) (children []string) {
	for index, n := range nodes {
		name, text := strconv.Itoa(t.nextName), n.format()
		t.nextName++
		check(os.WriteFile(treeDir+name, []byte(text), 0o644))
		// Lines that are cut from this text keep no older text in memory.
		t.remember(name, text)
		if index > 0 {
			start = keyOfLine(strings.SplitN(text, "\n", 3)[1])
		}
		children = append(children, start+name)
	}
	return children
}

func (t *tree) load(child string) *node {
	name := child[len(keyOfLine(child)):]
	if cached := t.cache[name]; cached != nil {
		return cached
	}
	// A process that only reads is not told which files the ledgers have replaced.
	if t.loads++; t.loads%loadsPerSweep == 0 {
		for old := range t.cache {
			if _, err := os.Stat(treeDir + old); err != nil {
				t.forget(old)
			}
		}
	}
	return t.remember(strings.Clone(name), string(must(os.ReadFile(treeDir+name))))
}

func (t *tree) remember(name, text string) *node {
	n := parseNode(name, text)
	n.cachedBytes = len(text) + lineOverhead*len(n.lines)
	for old := range t.cache {
		if t.cachedBytes+n.cachedBytes <= cacheBytes {
			break
		}
		t.forget(old)
	}
	t.cache[name], t.cachedBytes = n, t.cachedBytes+n.cachedBytes
	return n
}

func (t *tree) forget(name string) {
	if n := t.cache[name]; n != nil {
		t.cachedBytes -= n.cachedBytes
		delete(t.cache, name)
	}
}

// One ledger moves no more key files than this, so that it stays well within its time.
const keyFilesDir, movedFiles, movedBytes = "state/kv/", 10000, 32 << 20

// keyFiles is the store of one file for each key, which release 0.2 wrote and which is handy as an initial state. A file
// counts before the tree, until a ledger has moved it there.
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
	keys := make([]string, 0, len(values))
	for key := range values {
		keys = append(keys, key)
	}
	sort.Strings(keys)
	return keys
}

func keyOf(text string) string {
	if len(text) > 250 || !utf8.ValidString(text) {
		panic(Refusal("a key must be text of at most 250 bytes"))
	}
	return storedKeyOf(text)
}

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

// Get reads a value into target, as Request.JSON does. It returns false and leaves target alone if the key is missing.
func (s *State) Get(key string, target any) bool {
	s.checkInTime("State.Get")
	value := s.find(keyOf(key))
	if value == "" {
		return false
	}
	if err := fromJSON(checkStored(key, value), target); err != nil {
		panic(fmt.Errorf("the value of the key %q cannot be read: %w", key, err))
	}
	return true
}

// Set stores a value as JSON, which holds only the exported fields of a struct. It fails the request if a string is not
// UTF-8, so keep bytes in a []byte.
func (s *State) Set(key string, value any) {
	data := toJSON(value)
	if _, err := inspectJSON(data); err == errHugeNumber {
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

func (s *State) save() {
	s.moveKeyFiles()
	lines := sortedKeys(s.changes)
	for index, key := range lines {
		lines[index] = key + s.changes[key]
	}
	s.tree.apply(lines)
}

// PartyMessage is a value that a validator sent.
type PartyMessage struct {
	Node  string          // The validator's public key.
	Value json.RawMessage // Decode it with json.Unmarshal.
}

// PartyLine exchanges JSON values between the nodes while they execute the same request. Every node must make the same
// calls in the same order.
type PartyLine struct {
	Timeout time.Duration // How long one call waits at most. It is set to 5 seconds before each request.

	isRead bool
	line   *line
	marks  *marks
	own    string
	unl    map[string]bool
	absent map[string]bool // The validators that said nothing in the last median.
	// Unread messages by topic. A topic is the number of a request and of a round within it.
	inbox                                   map[string][]*PartyMessage
	request, round, sentMessages, sentBytes int
	waited                                  time.Duration
}

// Send sends a value to all nodes, this one included. They get it from Receive.
func (p *PartyLine) Send(value any) error { return p.say(fmt.Sprint(p.request, ".0"), value) }

// Receive returns the next value that a validator gave to Send, or nil after the timeout. The order differs between nodes.
func (p *PartyLine) Receive() *PartyMessage {
	return p.next(fmt.Sprint(p.request, ".0"), time.Now().Add(p.Timeout))
}

// Everybody sends a value, and returns every validator's value, sorted by key. It returns a Refusal if any validator does
// not answer.
func (p *PartyLine) Everybody(value any) ([]*PartyMessage, error) {
	var said []*PartyMessage
	err := p.exchange(value, "not every validator answered in time", func(message *PartyMessage) bool {
		said = append(said, message)
		return len(said) == len(p.unl)
	})
	if err != nil {
		return nil, err
	}
	sort.Slice(said, func(i, j int) bool { return said[i].Node < said[j].Node })
	return said, nil
}

// Quorum sends a value, and reads into target the value that over two thirds of the validators sent. It returns a Refusal
// if there is none.
func (p *PartyLine) Quorum(value, target any) error {
	votes, last := map[string]int{}, ""
	err := p.exchange(value, "no quorum of validators said the same", func(message *PartyMessage) bool {
		last = string(message.Value)
		votes[last]++
		return 3*votes[last] > 2*len(p.unl)
	})
	if err != nil {
		return err
	}
	return fromJSON([]byte(last), target)
}

// The timeout of a median holds this many of its shortest pauses.
const medianUnits = 50

// Median sends a number that differs between nodes, such as a price, and returns the same number on all of them. The result
// lies between the honest validators' numbers, even if under a third of the validators are down or lie. A node that has no
// number passes math.NaN(). Median returns a Refusal if the validators agree on no number in time.
func (p *PartyLine) Median(value float64) (result float64, err error) {
	p.round++
	topic, start := fmt.Sprint(p.request, ".", p.round), time.Now()
	m := newMedian(value, sortedKeys(p.unl), p.own, p.absent, p.Timeout.Seconds()/medianUnits, func(vote []any) {
		if err == nil {
			err = p.say(topic, vote)
		}
	})
	for wake := math.Inf(1); err == nil && !m.isOver && time.Since(start) < p.Timeout && p.waited < MaxPartyWait; {
		until := start.Add(time.Duration(math.Ceil(math.Min(wake, p.Timeout.Seconds()) * float64(time.Second))))
		if first := p.next(topic, until); first != nil {
			for _, message := range append([]*PartyMessage{first}, p.inbox[topic]...) {
				m.take(message.Node, message.Value)
			}
			delete(p.inbox, topic)
		}
		wake = m.step(time.Since(start).Seconds())
	}
	p.absent = m.silent()
	if err == nil && math.IsNaN(m.result) {
		err = Refusal("the validators agreed on no number")
	}
	return m.result, err
}

func (p *PartyLine) exchange(value any, failure Refusal, isEnough func(*PartyMessage) bool) error {
	p.round++
	topic, end := fmt.Sprint(p.request, ".", p.round), time.Now().Add(p.Timeout)
	if err := p.say(topic, value); err != nil {
		return err
	}
	for heard := map[string]bool{}; len(heard) < len(p.unl); {
		message := p.next(topic, end)
		if message == nil {
			break
		}
		if !heard[message.Node] && isEnough(message) {
			return nil
		}
		heard[message.Node] = true
	}
	return failure
}

const noPartyLine = Refusal("a read has no party line")

func (p *PartyLine) say(topic string, value any) error {
	message := topic + " " + string(toJSON(value))
	if p.isRead {
		return noPartyLine
	}
	if len(message) > MaxPartyMessageBytes || p.sentBytes+len(message) > MaxPartyBytes || p.sentMessages >= MaxPartyMessages {
		return Refusal("too much for the party line")
	}
	p.sentMessages++
	p.sentBytes += len(message)
	p.line.send(message)
	return nil
}

func (p *PartyLine) next(topic string, end time.Time) *PartyMessage {
	if p.isRead {
		panic(noPartyLine)
	}
	start, own, total := time.Now(), time.After(time.Until(end)), time.After(MaxPartyWait-p.waited)
	defer func() { p.waited += time.Since(start) }()
	if len(p.inbox[topic]) == 0 {
		// A request must not be blamed for a validator that is slow or silent.
		p.marks.write(markWait)
		defer p.marks.write(markRequest)
	}
	for len(p.inbox[topic]) == 0 {
		select {
		case message := <-p.line.arrivals():
			p.take(message)
		case <-own:
			return nil
		case <-total:
			return nil
		}
	}
	message := p.inbox[topic][0]
	p.inbox[topic] = p.inbox[topic][1:]
	return message
}

func (p *PartyLine) take(message frame) {
	// An observer hears itself too, and a faulty validator may send anything.
	if topic, value, _ := strings.Cut(message.body, " "); message.kind == "party" && p.unl[message.key] && json.Valid([]byte(value)) {
		p.inbox[topic] = append(p.inbox[topic], &PartyMessage{message.key, []byte(value)})
	}
}

// median is Byzantine agreement on a number that lies between the honest validators' numbers. It has no clock and no line
// of its own, and NaN stands for no number. protocols/messages.md of hp-p2p has the rules and the argument.
type median struct {
	isOver         bool
	result         float64
	unl            []string
	own            string
	absent         map[string]bool
	send           func(vote []any)
	faulty, quorum int
	votes          map[ballot]map[string]float64
	said           map[ballot]float64
	round, lock    int     // The lock is the last round in which this node has committed.
	start, unit    float64 // Round 0 begins with a quorum of numbers.
}

type ballot struct {
	kind  string
	round int
}

// A round lasts this many of its pauses.
const medianPauses = 4

func newMedian(value float64, unl []string, own string, absent map[string]bool, unit float64, send func([]any)) *median {
	m := &median{result: math.NaN(), unl: unl, own: own, absent: absent, send: send, lock: -1, start: math.Inf(1), unit: unit}
	m.faulty, m.votes, m.said = (len(unl)-1)/3, map[ballot]map[string]float64{}, map[ballot]float64{}
	m.quorum = len(unl) - m.faulty
	if math.IsNaN(value) || math.IsInf(value, 0) {
		send([]any{"value", 0, nil})
	} else {
		m.say("value", 0, value)
	}
	return m
}

func (m *median) silent() map[string]bool {
	silent := map[string]bool{}
	for _, node := range m.unl {
		if _, isHeard := m.votes[ballot{"value", 0}][node]; !isHeard {
			silent[node] = true
		}
	}
	return silent
}

// take takes whatever a validator has sent.
func (m *median) take(node string, message []byte) {
	var parts []any
	if json.Unmarshal(message, &parts) != nil || len(parts) != 3 {
		return
	}
	kind, _ := parts[0].(string)
	round, hasRound := parts[1].(float64)
	value, hasValue := parts[2].(float64)
	if !hasRound || round != math.Trunc(round) || math.Abs(round) > math.MaxInt32 {
		return
	}
	if parts[2] == nil && kind == "value" {
		value = math.NaN()
	} else if !hasValue {
		return
	} else if value == 0 {
		value = 0 // It may have been -0.
	}
	key := ballot{kind, int(round)}
	if m.votes[key] == nil {
		m.votes[key] = map[string]float64{}
	}
	if _, isKnown := m.votes[key][node]; !isKnown || kind == "low" || kind == "high" {
		m.votes[key][node] = value
	}
}

// step applies all rules. It returns the time of the next call, unless a vote comes before.
func (m *median) step(now float64) float64 {
	few, given := m.faulty+1, m.votes[ballot{"value", 0}]
	var values, accepted []float64
	for _, value := range given {
		if !math.IsNaN(value) {
			values = append(values, value)
		}
	}
	sort.Float64s(values)
	if len(values) >= m.quorum {
		m.start = math.Min(m.start, now)
	}
	for ; ; m.round, m.start = m.round+1, now {
		m.offer("leave", m.round, m.find("leave", m.round, few))
		if math.IsNaN(m.find("leave", m.round, m.quorum)) {
			break
		}
	}
	for each := 0; each <= m.round; each++ {
		m.offer("ready", each, m.find("echo", each, m.quorum))
		m.offer("ready", each, m.find("ready", each, few))
		accepted = append(accepted, m.find("ready", each, m.quorum))
		m.offer("done", 0, m.find("commit", each, m.quorum))
	}
	if m.offer("commit", m.round, accepted[m.round]) {
		m.lock = m.round
	}
	m.offer("done", 0, m.find("done", 0, few))
	m.result = m.find("done", 0, m.quorum)
	m.isOver = !math.IsNaN(m.result) || len(given)-len(values) >= m.quorum

	pause, isWaiting := float64(m.round+1)*m.unit, false
	paused, end := m.start+pause, m.start+medianPauses*pause
	for node := range m.silent() {
		isWaiting = isWaiting || !m.absent[node]
	}
	if m.round > 0 {
		m.followLeader(values, accepted, now >= paused)
	} else if len(values) >= m.quorum && (now >= paused || !isWaiting) {
		m.offer("echo", 0, middleOf(values))
	}
	switch {
	case now < paused:
		return paused
	case now < end:
		return end
	}
	m.offer("leave", m.round, 0)
	return math.Inf(1)
}

func (m *median) followLeader(values, accepted []float64, isPauseOver bool) {
	if len(values) >= m.quorum {
		m.say("low", 0, values[m.faulty])
		m.say("high", 0, values[len(values)-1-m.faulty])
	}
	leader := m.unl[(m.round-1)%len(m.unl)]
	if leader == m.own && isPauseOver {
		var choices []float64
		for _, value := range values {
			if m.countCovering(value) >= m.quorum {
				choices = append(choices, value)
			}
		}
		for _, value := range accepted {
			if !math.IsNaN(value) {
				choices = []float64{value}
			}
		}
		m.offer("propose", m.round, middleOf(choices))
	}
	proposal, isProposed := m.votes[ballot{"propose", m.round}][leader]
	isGood := m.lock < 0 && m.countCovering(proposal) > m.faulty
	for round, value := range accepted {
		isGood = isGood || (round >= m.lock && value == proposal)
	}
	if isProposed && isGood {
		m.offer("echo", m.round, proposal)
	}
}

func middleOf(sorted []float64) float64 {
	if len(sorted) == 0 {
		return math.NaN()
	}
	return sorted[(len(sorted)-1)/2]
}

// countCovering counts the validators whose ranges hold the value.
func (m *median) countCovering(value float64) (count int) {
	for node, low := range m.votes[ballot{"low", 0}] {
		if high, isKnown := m.votes[ballot{"high", 0}][node]; isKnown && low <= value && value <= high {
			count++
		}
	}
	return count
}

// find returns the number that at least `least` validators have said.
func (m *median) find(kind string, round, least int) float64 {
	counts := map[float64]int{}
	for _, value := range m.votes[ballot{kind, round}] {
		if counts[value]++; counts[value] == least {
			return value
		}
	}
	return math.NaN()
}

// offer says the value, if there is one and this node has said no other.
func (m *median) offer(kind string, round int, value float64) bool {
	if _, isSaid := m.said[ballot{kind, round}]; isSaid || math.IsNaN(value) {
		return false
	}
	m.say(kind, round, value)
	return true
}

func (m *median) say(kind string, round int, value float64) {
	if before, isSaid := m.said[ballot{kind, round}]; !isSaid || before != value {
		m.said[ballot{kind, round}] = value
		m.send([]any{kind, round, value})
	}
}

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

// Ledger is the ledger (block) that is being executed, and all that a contract can do in it. Use it from one goroutine, and
// only until your handler ends.
type Ledger struct {
	State *State     // JSON values by key.
	Party *PartyLine // Exchanges values with the same contract on the other nodes. A read cannot use it.
	Time  time.Time  // The ledger's time, in whole seconds. Use it in place of the clock.
	Hash  string     // The ledger's hash, in hex.
	UNL   []string   // The validators' public keys: the validator list.
	Node  string     // This node's public key. It differs between nodes, so keep it out of answers and the state.
	Users []string   // Whom Send can reach: all who have a message in this ledger, and some other connected users.

	raw, mayEmit                   bool
	draws, outputBytes, eventCount int
	events                         []byte
	order                          []int
	// Outputs are held back, so that a failed request can put back what they were before it.
	outputs, before map[string][]byte
}

// Random returns a number from 0 to below 1, which is the same on all nodes. Validators can foresee and bias it.
func (l *Ledger) Random() float64 {
	digest := sha256.Sum256([]byte(fmt.Sprint(l.Hash, ":", l.draws)))
	l.draws++
	return float64(binary.BigEndian.Uint64(digest[:])>>11) / (1 << 53)
}

// Unasked messages leave room for answers, and answers leave room for errors.
const sendEighths, answerEighths, errorEighths = 6, 7, 8

// Send sends a string, a []byte or a JSON value to a user. It returns false and sends nothing if the user is not in Users,
// if the output is full, or in a read. A request that fails sends nothing.
func (l *Ledger) Send(user string, value any) bool {
	l.State.checkInTime("Ledger.Send")
	return !l.State.readOnly && l.write(user, encode("-", value, l.raw), sendEighths)
}

var topicPattern = regexp.MustCompile(`^[\w./:-]+$`)

// Emit publishes a value as an event, in JSON. Anybody can subscribe to the topic, which has 1 to 200 of the characters
// A-Z a-z 0-9 _ . / : and -. A request that fails emits nothing. Emit fails the request in a read, and beyond the limits.
func (l *Ledger) Emit(topic string, value any) {
	l.State.checkInTime("Ledger.Emit")
	switch {
	case l.State.readOnly:
		panic(Refusal("a read cannot emit events"))
	case !l.mayEmit:
		panic(Refusal("events need wire version 6: update all validators"))
	case len(topic) > 200 || !topicPattern.MatchString(topic):
		panic(Refusal("a topic must be 1 to 200 of the characters A-Z a-z 0-9 _ . / : -"))
	}
	data := toJSON(value)
	line := topic + " " + string(data) + "\n"
	switch {
	case isTooDeep(data):
		panic(Refusal("the event is nested too deeply"))
	case len(line) > MaxEventBytes:
		panic(Refusal("the event is too large"))
	case l.eventCount >= MaxEvents || len(l.events)+len(line) > MaxAllEventBytes || l.outputBytes+len(line) > MaxOutputBytes/8*sendEighths:
		panic(Refusal("too many events in one ledger"))
	}
	l.events = append(l.events, line...)
	l.eventCount++
	l.outputBytes += len(line)
}

func (l *Ledger) write(user, data string, eighths int) bool {
	output, known := l.outputs[user]
	if !known || len(output)+len(data) > MaxUserOutputBytes/8*eighths || l.outputBytes+len(data) > MaxOutputBytes/8*eighths {
		return false
	}
	if _, saved := l.before[user]; !saved {
		l.before[user] = output
	}
	l.outputs[user] = append(output, data...)
	l.outputBytes += len(data)
	return true
}

// transact runs work, and undoes its effects if it panics. The error is always a Refusal.
func (l *Ledger) transact(work func()) (failure error) {
	outputBytes, events, eventCount := l.outputBytes, l.events, l.eventCount
	l.before, l.State.isInRequest = map[string][]byte{}, true
	l.Party.request, l.Party.round, l.Party.Timeout = l.Party.request+1, 0, 5*time.Second
	defer func() {
		if thrown := recover(); thrown != nil {
			refusal := Refusal("the contract failed on this request")
			if err, _ := thrown.(error); !errors.As(err, &refusal) {
				fmt.Fprintf(os.Stderr, "%v\n%s", thrown, debug.Stack())
			}
			for user, output := range l.before {
				l.outputs[user] = output
			}
			failure, l.outputBytes, l.events, l.eventCount = refusal, outputBytes, events, eventCount
		}
		l.State.endRequest(failure == nil)
	}()
	work()
	return nil
}

// Handler returns the answer to a request: a string, a []byte, or any other value as JSON. If it returns an error or
// panics, the request's changes of the State are undone, and the ledger's other requests go on.
type Handler func(request *Request, ledger *Ledger) (any, error)

func (l *Ledger) serveUser(user string, place int, input string, handle Handler) {
	messages := []message{{id: "-", payload: input}}
	if !l.raw && l.State.readOnly {
		messages[0].payload = strings.TrimSuffix(input, "\n")
	} else if !l.raw {
		messages = splitMessages(input)
	}
	for index, m := range messages {
		failure := l.transact(func() {
			if reason := l.Party.marks.request(user, place, index); reason != "" {
				panic(Refusal(reason))
			}
			if m.refusal != "" {
				panic(m.refusal)
			}
			answer := must(handle(&Request{user, []byte(m.payload), m.payload, l.State.readOnly}, l))
			if err, failed := answer.(error); failed {
				panic(err)
			}
			if !l.write(user, m.quote+encode(m.id, answer, l.raw), answerEighths) {
				panic(Refusal("the answer is too large"))
			}
		})
		if failure != nil {
			l.write(user, m.quote+encode(m.id, failure, l.raw), errorEighths)
		}
	}
}

// Options are the options of ServeWith.
type Options struct {
	// Raw is for clients of the Hot Pocket prototype. It takes all of a user's input in a ledger as one message, and writes
	// the answer without a frame or line end.
	Raw bool
	// OnLedger runs after the requests of each execution, even if there were none. If it fails, its changes are undone.
	OnLedger func(ledger *Ledger) error
	// Migrations set up or change your data. Each runs once, before the requests of the first ledger whose program lists it.
	// Add new ones at the end, and never remove one. If a migration fails, the whole ledger fails.
	Migrations []func(ledger *Ledger) error
}

// Serve runs the contract: it calls handle for each message in the agreed order, and sends its result as the answer. In a
// resident program Serve does not return, so use Options.OnLedger for work that follows a ledger's requests.
func Serve(handle Handler) { ServeWith(handle, Options{}) }

// facts is what the node says about a ledger or a read.
type facts struct {
	Lcl, Pubkey string
	Time        int64 `json:",string"`
	UNL         []string
	ReadOnly    bool
	Order       []int // The agreed order of the users with input, as their places among the sorted keys.
	Events      any   // Present if the node takes events: their descriptor, or true for a resident program.
	marks
}

// marks tells the node which request runs, before it runs. protocols/retries.md of hp-p2p describes the marks.
type marks struct {
	Marks   int // The descriptor, or 0 where requests have no budget.
	Budget  int // In milliseconds.
	Stopped []struct {
		User, Reason string
		First, Last  int64
	}
	last []byte // Nil outside of the requests.
}

const markRequest, markWait, markEnd = 1, 2, 3

// request marks a message, and returns the reason if the nodes have agreed that it must not run.
func (m *marks) request(user string, place, index int) string {
	m.last = make([]byte, 12)
	binary.BigEndian.PutUint16(m.last[2:], uint16(place))
	binary.BigEndian.PutUint32(m.last[4:], uint32(index))
	m.write(markRequest)
	for _, each := range m.Stopped {
		if each.User == user && each.First <= int64(index) && int64(index) <= each.Last {
			return each.Reason
		}
	}
	return ""
}

func (m *marks) write(kind byte) {
	if m == nil || m.Marks == 0 || m.last == nil {
		return
	}
	m.last[1] = kind
	must(syscall.Write(m.Marks, m.last))
	if kind == markEnd {
		m.last = nil
	}
}

func newLedger(given facts, users []string, store *tree, party *line, raw bool) *Ledger {
	l := &Ledger{Time: time.Unix(given.Time, 0).UTC(), Hash: given.Lcl, UNL: given.UNL, Node: given.Pubkey, Users: users}
	l.State = &State{readOnly: given.ReadOnly, tree: store, files: listKeyFiles()}
	l.State.changes, l.State.undo, l.State.unsortedKeys = map[string]string{}, map[string]*string{}, map[string]bool{}
	l.Party = &PartyLine{isRead: given.ReadOnly, line: party, marks: &given.marks, own: given.Pubkey, unl: map[string]bool{}, inbox: map[string][]*PartyMessage{}}
	l.raw, l.mayEmit, l.outputs = raw, given.Events != nil, map[string][]byte{}
	for _, node := range given.UNL {
		l.Party.unl[node] = true
	}
	l.order = given.Order
	for place, user := range users {
		l.outputs[user] = nil
		if given.Order == nil {
			l.order = append(l.order, place)
		}
	}
	return l
}

// This file says how many migrations have run.
const migrationsFile = "state/migrations.count"

// migrate returns false in a read that comes before the migrations.
func (l *Ledger) migrate(migrations []func(*Ledger) error) bool {
	done := 0
	if len(migrations) > 0 && isThere(migrationsFile) {
		text := bytes.Trim(bytes.TrimPrefix(must(os.ReadFile(migrationsFile)), byteOrderMark), " \t\r\n")
		count, err := strconv.ParseUint(string(text), 10, 31)
		if done = int(count); err != nil {
			panic(migrationsFile + " is damaged: it must hold the number of migrations that have run")
		}
	}
	if l.State.readOnly || done >= len(migrations) {
		return done >= len(migrations)
	}
	for ; done < len(migrations); done++ {
		if failure := l.transact(func() { check(migrations[done](l)) }); failure != nil {
			fmt.Fprintf(os.Stderr, "migration %d failed, and the ledger with it: %v\n", done+1, failure)
			os.Exit(1)
		}
	}
	check(os.WriteFile(migrationsFile, []byte(fmt.Sprintln(done)), 0o644))
	return true
}

// An execution that takes this long logs where it is, since the node's time limit would end it without a word.
const stuckAfter = 5 * time.Second

// watch returns a function that ends it. Each request that uses up its budget runs during one of the ticks.
func watch(budgetMs int) func() {
	period := stuckAfter
	if part := time.Duration(budgetMs) * time.Millisecond * 3 / 4; part > 0 && part < period {
		period = part
	}
	var isOver int32
	var log func()
	waited := period
	log = func() {
		if atomic.LoadInt32(&isOver) == 1 {
			return
		}
		stacks := make([]byte, 1<<16)
		fmt.Fprintf(os.Stderr, "the execution has run for %v, and is here:\n%s\n", waited, stacks[:runtime.Stack(stacks, true)])
		if waited += period; budgetMs > 0 {
			time.AfterFunc(period, log)
		}
	}
	first := time.AfterFunc(period, log)
	return func() {
		atomic.StoreInt32(&isOver, 1)
		first.Stop()
	}
}

// execute serves all requests and saves the state.
func (l *Ledger) execute(inputOf func(user string) string, handle Handler, options Options) {
	defer watch(l.Party.marks.Budget)()
	if !l.migrate(options.Migrations) {
		handle = func(*Request, *Ledger) (any, error) {
			return nil, Refusal("the state is not migrated yet: read again after the next ledger")
		}
	}
	users := append([]string{}, l.Users...)
	for _, place := range l.order {
		user := users[place]
		if input := inputOf(user); input != "" || l.State.readOnly {
			l.serveUser(user, place, input, handle)
		}
	}
	l.Party.marks.write(markEnd)
	if l.State.readOnly {
		return
	}
	if options.OnLedger != nil {
		if failure := l.transact(func() { check(options.OnLedger(l)) }); failure != nil {
			fmt.Fprintln(os.Stderr, "OnLedger:", failure)
		}
	}
	l.State.save()
}

func serveOnce(given facts, npl [2]uintptr, users map[string][2]uintptr, handle Handler, options Options) {
	l := newLedger(given, sortedKeys(users), &tree{cache: map[string]*node{}}, lineOfDescriptors(npl), options.Raw)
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

// readFrames ends the process when the node has no more work. protocols/resident.md of hp-p2p describes the frames.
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
	store, inputs, seen := &tree{cache: map[string]*node{}}, map[string]string{}, ""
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
		fmt.Fprintln(os.Stderr, "a node with the fdlist interface must start this contract: try `hp-p2p dev`")
		os.Exit(1)
	}
}
