// This file wraps encoding/json, so that a value is either preserved exactly or refused. The standard package would
// silently drop unexported fields, replace invalid UTF-8, and round large integers.

package hp

import (
	"bytes"
	"encoding"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"strconv"
	"strings"
	"unicode/utf8"
)

// toJSON leaves <, > and & as they are, which json.Marshal would escape.
func toJSON(value any) []byte {
	var text bytes.Buffer
	encoder := json.NewEncoder(&text)
	encoder.SetEscapeHTML(false)
	check(encoder.Encode(value))
	data := bytes.TrimSuffix(text.Bytes(), []byte("\n"))
	// The walk doubles the cost, so it runs only if the text shows that something may have been lost.
	// Go 1.27 writes the replacement character itself, and earlier versions its escape.
	isReplaced := bytes.Contains(data, []byte("\ufffd")) || bytes.Contains(data, []byte(`\ufffd`))
	if isReplaced || bytes.Contains(data, []byte("{}")) || repeatsName(data) {
		refuseLossy(reflect.ValueOf(value))
	}
	if !utf8.Valid(data) {
		panic(textNotUTF8)
	}
	return data
}

// Such text mostly stems from a message in another encoding, so the user is told.
const textNotUTF8 = Refusal("a text is not UTF-8")

// repeatsName tells whether an object has one name twice in a row, as a map's colliding keys have once they are sorted.
func repeatsName(data []byte) bool {
	lastNames := make([][]byte, 0, 8)
	for at, start, quoted := 0, 0, false; at < len(data); at++ {
		switch character := data[at]; {
		case character == '\\':
			at++
		case character == '"':
			if quoted = !quoted; quoted {
				start = at
			}
		case !quoted && character == '{':
			lastNames = append(lastNames, nil)
		case !quoted && character == '}':
			lastNames = lastNames[:len(lastNames)-1]
		case !quoted && character == ':':
			if bytes.Equal(lastNames[len(lastNames)-1], data[start:at]) {
				return true
			}
			lastNames[len(lastNames)-1] = data[start:at]
		}
	}
	return false
}

// refuseLossy panics at what JSON would silently change: a struct of which it keeps nothing, a string whose bytes it
// replaces, and a map whose keys collide.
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
		// Before Go 1.27, encoding/json refused such keys itself.
		if key := value.Type().Key().Kind(); key == reflect.Interface || key == reflect.Pointer {
			if data, _ := json.Marshal(value.Interface()); repeatsName(data) {
				panic(fmt.Sprintf(`JSON cannot hold a %v in which two keys have one text, such as 1 and "1"`, value.Type()))
			}
		}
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
