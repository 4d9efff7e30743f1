// This file is the storage engine of the State: a B-epsilon tree with one small text file for each tree node. The files
// are part of the hashed state, so it must write the same bytes as ../node/tree.ts, which explains the design.

package hp

import (
	"fmt"
	"os"
	"regexp"
	"sort"
	"strconv"
	"strings"
)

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

func damaged(path string) string {
	return path + " is damaged: it is cut short, or is no file of the store"
}

func parseNode(path, text string) *node {
	lines := strings.Split(strings.TrimSuffix(text, "\n"), "\n")
	count, err := strconv.ParseUint(lines[0], 10, 31)
	if err != nil || int(count) >= len(lines) || !strings.HasSuffix(text, "\n") {
		panic(damaged(path))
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
	dir string
	// Only the root's file ever changes, and no name is used twice. So the cache stays true from ledger to ledger.
	cache                        map[string]*node
	cachedBytes, loads, nextName int
	format                       string
	root                         *node
}

var headOfRoot = regexp.MustCompile(`^kv\d+ `)

func newTree(dir string) *tree { return &tree{dir: dir, cache: map[string]*node{}} }

func (t *tree) readRoot() string {
	if isThere(t.dir + "root") {
		return string(must(os.ReadFile(t.dir + "root")))
	}
	for _, entry := range listIfThere(t.dir) {
		if strings.Trim(entry.Name(), "0123456789") == "" {
			panic(t.dir + "root is missing, although the store has other files")
		}
	}
	return "kv1 1\n0\n"
}

func (t *tree) getRoot() *node {
	if t.root == nil {
		head, text, _ := strings.Cut(t.readRoot(), "\n")
		// The library for Node.js begins the second format. A store keeps the one that it has.
		format, next, _ := strings.Cut(head, " ")
		if headOfRoot.MatchString(head) && format != "kv1" && format != "kv2" {
			panic(t.dir + "root has a later format: use a newer library")
		}
		nextName, err := strconv.Atoi(next)
		if err != nil || !headOfRoot.MatchString(head) {
			panic(damaged(t.dir + "root"))
		}
		t.format, t.nextName, t.root = format, nextName, parseNode(t.dir+"root", text)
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

// A tombstone ("mark") is padded with one tab for this many bytes of the deleted value, so that large deletions reach
// the leaves soon.
const bytesPerMark = 4

// withMarks weighs the deletions among the lines. A key that is missing needs no mark.
func (t *tree) withMarks(lines []string) (changes []string) {
	for _, line := range lines {
		if !strings.HasSuffix(line, "\t") {
			changes = append(changes, line)
		} else if size := len(t.get(line)); size > 0 {
			changes = append(changes, line+strings.Repeat("\t", min(size/bytesPerMark, bufferBytes)))
		}
	}
	return changes
}

// apply writes sorted changes to the files, and goes on with a purge. now is the ledger's time in seconds.
func (t *tree) apply(lines []string, now int64) {
	changes := t.withMarks(lines)
	if len(changes) > 0 {
		t.write(changes, nil)
	}
	t.purge(now, len(changes) > 0 && len(t.getRoot().children) > 0)
}

// A purge moves all buffered lines into their leaves, so that no former value stays there. These are the least time
// between the starts of two, and the steps in one execution.
const purgeSeconds, purgeSteps = 1800, 4

// A step ends with the leaf that brings it to this size.
const purgeStepBytes = 4 << 20

// purgeNote says when the next purge may start, whether one is wanted, and the key at which the current one goes on, if any.
var purgeNote = regexp.MustCompile(`^(\d{1,15}) ([01]) ((?:[^\t\n]*\t)?)\n$`)

func (t *tree) purge(now int64, hasChanged bool) {
	path, stored := strings.TrimSuffix(t.dir, "/")+".purge", "0 0 \n"
	if isThere(path) {
		stored = string(must(os.ReadFile(path)))
	}
	note := purgeNote.FindStringSubmatch(stored)
	if note == nil {
		panic(damaged(path))
	}
	earliest, wanted, from := must(strconv.ParseInt(note[1], 10, 64)), note[2], note[3]
	if hasChanged {
		wanted = "1"
	}
	if wanted == "1" && from == "" && now >= earliest {
		earliest, wanted, from = now+purgeSeconds, "0", "\t"
	}
	for step := 0; step < purgeSteps && from != ""; step++ {
		from = t.purgeFrom(from)
	}
	if text := fmt.Sprintf("%d %s %s\n", earliest, wanted, from); text != stored {
		check(os.WriteFile(path, []byte(text), 0o644))
	}
}

// purgeFrom takes one step of a purge. It returns the key at which that has ended, which is empty after the last.
func (t *tree) purgeFrom(from string) (end string) {
	var due, leaves []string
	for n := t.getRoot(); len(n.children) > 0; n = t.load(leaves[0]) {
		if len(leaves) > 1 {
			end = keyOfLine(leaves[1])
		}
		due, leaves = append(due, n.lines[sort.SearchStrings(n.lines, from):]...), n.children[n.childAt(from):]
	}
	size := int64(0)
	for _, leaf := range leaves {
		if size >= purgeStepBytes {
			end = keyOfLine(leaf)
			break
		}
		size += must(os.Stat(t.dir + leaf[len(keyOfLine(leaf)):])).Size()
	}
	sort.Strings(due)
	if end != "" {
		due = due[:sort.SearchStrings(due, end)]
	}
	if len(due) > 0 {
		t.write(nil, due)
	}
	return end
}

func (t *tree) write(changes, due []string) {
	check(os.MkdirAll(t.dir, 0o755))
	nodes := t.update(t.getRoot(), changes, due)
	for len(nodes) > 1 {
		nodes = (&node{children: t.store(nodes, "\t")}).split()
	}
	t.root = append(nodes, &node{})[0]
	// ext4 writes a file to the disk immediately if it was truncated to zero, so the old text is overwritten instead.
	file := must(os.OpenFile(t.dir+"root", os.O_WRONLY|os.O_CREATE, 0o644))
	check(file.Truncate(int64(must(fmt.Fprintf(file, "%s %d\n%s", t.format, t.nextName, t.root.format())))))
	check(file.Close())
}

// update returns the nodes that take the place of old. The keys of the sorted lines due must reach their leaves.
func (t *tree) update(old *node, changes, due []string) []*node {
	n := &node{children: old.children, lines: merge(old.lines, changes)}
	excess := bytesOf(n.lines) - bufferBytes
	if len(n.children) == 0 || (excess <= 0 && len(due) == 0) {
		return n.split()
	}
	parts, dueOf := n.cut(1), map[*node][]string{}
	for index, part := range (&node{children: n.children, lines: due}).cut(1) {
		dueOf[parts[index]] = part.lines
	}
	fullest := append([]*node{}, parts...)
	sort.SliceStable(fullest, func(i, j int) bool { return bytesOf(fullest[i].lines) > bytesOf(fullest[j].lines) })
	for _, part := range fullest {
		if excess <= 0 && len(dueOf[part]) == 0 {
			continue
		}
		start, name, _ := strings.Cut(part.children[0], "\t")
		nodes := t.update(t.load(part.children[0]), part.lines, dueOf[part])
		t.forget(name)
		check(os.Remove(t.dir + name))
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
		check(os.WriteFile(t.dir+name, []byte(text), 0o644))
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
			if _, err := os.Stat(t.dir + old); err != nil {
				t.forget(old)
			}
		}
	}
	return t.remember(strings.Clone(name), string(must(os.ReadFile(t.dir+name))))
}

func (t *tree) remember(name, text string) *node {
	n := parseNode(t.dir+name, text)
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
