// This file wraps encoding/json, so that a value is either preserved exactly or refused. The standard package would
// silently drop unexported fields, replace invalid UTF-8, and round large integers.

package hp

import (
	"bytes"
	"encoding/json"
	"errors"
	"reflect"
	"strconv"
	"strings"
	"unicode/utf8"
)

// encodeJSON leaves <, > and & as they are, which json.Marshal would escape.
func encodeJSON(value any) []byte {
	var text bytes.Buffer
	encoder := json.NewEncoder(&text)
	encoder.SetEscapeHTML(false)
	check(encoder.Encode(value))
	if !utf8.Valid(text.Bytes()) {
		panic(textNotUTF8)
	}
	return bytes.TrimSuffix(text.Bytes(), []byte("\n"))
}

// toJSON is for answers and events, which may well show only the exported part of a struct.
func toJSON(value any) []byte {
	data := encodeJSON(value)
	// The walk doubles the cost, so it runs only if the text shows that something may have been lost.
	if containsAny(data, "\ufffd", "{}") || inspectJSON(data).repeatsName {
		lossCheck{}.refuse(reflect.ValueOf(value))
	}
	return data
}

// Such text mostly stems from a message in another encoding, so the user is told.
const textNotUTF8 = Refusal("a text is not UTF-8")

// The longest integer that every library reads. Python refuses longer ones.
const maxDigits = 4300

var (
	errHugeNumber    = errors.New("a number that is too large")
	errLoneSurrogate = errors.New("half of a surrogate pair, which a Go string cannot hold")
)

func isHuge(number string) bool {
	if !strings.ContainsAny(number, ".eE") {
		return len(number) > maxDigits
	}
	_, err := strconv.ParseFloat(number, 64)
	return err != nil
}

// losesDigits is true for an integer that a float64 would write with other digits.
func losesDigits(number string) bool {
	digits := strings.TrimPrefix(number, "-")
	if len(digits) <= 15 || strings.ContainsAny(digits, ".eE") {
		return false
	}
	float, _ := strconv.ParseFloat(digits, 64)
	return float >= 1e21 || strconv.FormatFloat(float, 'f', -1, 64) != digits
}

type findings struct {
	repeatsName    bool // An object has one name twice in a row, as a map's colliding keys have once they are sorted.
	hasLongInteger bool
	err            error
}

// inspectJSON looks through valid JSON for what encoding/json changes without an error.
func inspectJSON(data []byte) (found findings) {
	surrogateAt := func(at int) rune {
		if !bytes.HasPrefix(data[at:], []byte(`\u`)) {
			return 0
		}
		return rune(must(strconv.ParseUint(string(data[at+2:at+6]), 16, 16))) & 0xfc00
	}
	lastNames := make([][]byte, 0, 8)
	for at, start, quoted := 0, 0, false; at < len(data); at++ {
		switch character := data[at]; {
		case character == '\\':
			if half := surrogateAt(at); half == 0xd800 && surrogateAt(at+6) == 0xdc00 {
				at += 6
			} else if found.err == nil && (half == 0xd800 || half == 0xdc00) {
				found.err = errLoneSurrogate
			}
			at++
		case character == '"':
			if quoted = !quoted; quoted {
				start = at
			}
		case quoted:
		case character == '{':
			lastNames = append(lastNames, nil)
		case character == '}':
			lastNames = lastNames[:len(lastNames)-1]
		case character == ':':
			found.repeatsName = found.repeatsName || bytes.Equal(lastNames[len(lastNames)-1], data[start:at])
			lastNames[len(lastNames)-1] = data[start:at]
		case character >= '0' && character <= '9':
			number := string(data[at : len(data)-len(bytes.TrimLeft(data[at:], "0123456789.eE+-"))])
			at += len(number) - 1
			if isHuge(number) {
				found.err = errHugeNumber
			}
			found.hasLongInteger = found.hasLongInteger || losesDigits(number)
		}
	}
	return found
}

// fromJSON is json.Unmarshal for valid JSON, except that it changes no text, and no integer that goes into an `any`.
func fromJSON(data []byte, target any) (err error) {
	found := inspectJSON(data)
	if _, isRaw := target.(*json.RawMessage); found.err != nil && !(isRaw && found.err == errLoneSurrogate) {
		return found.err
	} else if !found.hasLongInteger {
		err = json.Unmarshal(data, target)
	} else {
		decoder := json.NewDecoder(bytes.NewReader(data))
		decoder.UseNumber()
		err = decoder.Decode(target)
		restoreFloats(reflect.ValueOf(target), map[uintptr]bool{})
	}
	// A float with the option `string` takes "NaN" and "-Inf", also with escaped letters. Marshal refuses them.
	if err == nil && containsAny(bytes.ToLower(data), `"nan"`, `inf"`, `infinity"`, `\u004`, `\u005`, `\u006`, `\u007`) {
		var odd *json.UnsupportedValueError
		if _, cause := json.Marshal(target); errors.As(cause, &odd) && (odd.Str == "NaN" || strings.HasSuffix(odd.Str, "Inf")) {
			return cause
		}
	}
	return err
}

func containsAny(data []byte, parts ...string) bool {
	for _, part := range parts {
		if bytes.Contains(data, []byte(part)) {
			return true
		}
	}
	return false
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
		for index := range value.Len() {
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
		for index := range value.NumField() {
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
