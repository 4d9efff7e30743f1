// This file finds what encoding/json would silently drop from a value or change in it. It follows that package's rules
// for fields. A type that writes its own JSON is taken at its word.

package hp

import (
	"bytes"
	"cmp"
	"encoding"
	"encoding/json"
	"encoding/json/jsontext"
	jsonv2 "encoding/json/v2"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"sync"
	"unicode/utf8"
)

var marshalerTypes = []reflect.Type{
	reflect.TypeFor[jsonv2.MarshalerTo](), reflect.TypeFor[json.Marshaler](),
	reflect.TypeFor[encoding.TextAppender](), reflect.TypeFor[encoding.TextMarshaler](),
}

var unmarshalerTypes = []reflect.Type{
	reflect.TypeFor[jsonv2.UnmarshalerFrom](), reflect.TypeFor[json.Unmarshaler](), reflect.TypeFor[encoding.TextUnmarshaler](),
}

func hasUnmarshaler(kind reflect.Type) bool {
	pointer := reflect.PointerTo(kind)
	return pointer.NumMethod() > 0 && slices.ContainsFunc(unmarshalerTypes, pointer.Implements)
}

func hasMarshaler(kind reflect.Type) bool {
	return kind.NumMethod() > 0 && slices.ContainsFunc(marshalerTypes, kind.Implements)
}

// A jsonField is a field of a struct, or of a struct that it embeds.
type jsonField struct {
	reflect.StructField
	// The name in JSON. It is empty for a map whose entries are embedded.
	name     string
	isTagged bool
	// Why JSON leaves the field out, and what to do about it.
	omission string
}

func listJSONFields(kind reflect.Type, index []int, above []reflect.Type) (fields []jsonField) {
	for field := range kind.Fields() {
		tag := field.Tag.Get("json")
		name, options, _ := strings.Cut(tag, ",")
		inner := field.Type
		if inner.Kind() == reflect.Pointer {
			inner = inner.Elem()
		}
		field.Index = slices.Concat(index, field.Index)
		isEmbedded := slices.Contains(strings.Split(options, ","), "embed")
		switch {
		case tag == "-" || inner == reflect.TypeFor[sync.Mutex]() || inner == reflect.TypeFor[sync.RWMutex]():
		case !field.IsExported() && !(field.Anonymous && inner.Kind() == reflect.Struct):
			fields = append(fields, jsonField{StructField: field, omission: "begin its name with a capital"})
		case name != "" || !(isEmbedded || (field.Anonymous && inner.Kind() == reflect.Struct)):
			fields = append(fields, jsonField{field, cmp.Or(strings.Trim(name, "'"), field.Name), name != "", ""})
		case inner.Kind() != reflect.Struct:
			fields = append(fields, jsonField{StructField: field})
		case inner == kind || slices.Contains(above, inner):
			fields = append(fields, jsonField{StructField: field, omission: "give it a name"})
		default:
			fields = append(fields, listJSONFields(inner, field.Index, append(above, kind))...)
		}
	}
	return fields
}

var knownJSONFields sync.Map

func jsonFieldsOf(kind reflect.Type) []jsonField {
	if known, isKnown := knownJSONFields.Load(kind); isKnown {
		return known.([]jsonField)
	}
	fields := listJSONFields(kind, nil, nil)
	for at, field := range fields {
		// Of several fields with one name, JSON keeps the outermost, and of those the only one with a tag.
		for place, other := range fields {
			deeper := len(field.Index) - len(other.Index)
			if place != at && field.name != "" && other.name == field.name && (deeper > 0 || (deeper == 0 && (other.isTagged || !field.isTagged))) {
				fields[at].omission = "give it a name that no other field has"
			}
		}
	}
	knownJSONFields.Store(kind, fields)
	return fields
}

// A lossCheck panics at a string whose bytes JSON replaces, at names that collide, and at a struct of which it keeps nothing.
type lossCheck struct {
	// A stored value must come back whole, so no field with a value may be left out.
	isStored bool
	// Within a type that reads its own JSON, the limits of json.Unmarshal do not apply.
	readsItself bool
	// A field of type any is read as such. A map[string]any outside of a struct is often read into a struct.
	isInStruct, isInAnyField bool
}

func (c lossCheck) needsUnmarshal() bool { return c.isStored && !c.readsItself }

func (c lossCheck) refuse(value reflect.Value) {
	if !value.IsValid() {
		return
	}
	if value.Kind() == reflect.Interface && c.needsUnmarshal() && !value.IsNil() {
		if value.NumMethod() > 0 && !c.isInAnyField {
			panic(fmt.Sprintf("JSON cannot be read into the interface %v: use a concrete type, or give its holder an UnmarshalJSON", value.Type()))
		}
		c.isInAnyField = c.isInStruct
	}
	if value.Kind() == reflect.Pointer || value.Kind() == reflect.Interface {
		c.refuse(value.Elem())
		return
	}
	// The methods of a pointer count wherever a value has an address.
	subject := value
	if value.CanAddr() {
		subject = value.Addr()
	}
	if hasMarshaler(subject.Type()) {
		if c.isStored && value.Kind() == reflect.Struct {
			refuseBorrowedMarshaler(value, subject)
		}
		return
	}
	if c.needsUnmarshal() && !c.isInAnyField {
		c.readsItself = hasUnmarshaler(value.Type())
	}
	switch value.Kind() {
	case reflect.String:
		if !utf8.ValidString(value.String()) {
			panic(textNotUTF8)
		}
	case reflect.Slice, reflect.Array:
		if c.isInAnyField && value.Kind() == reflect.Slice && value.Type().Elem().Kind() == reflect.Uint8 && !value.IsNil() {
			panic("JSON would give the bytes in a field of type any back as a string: give the field a concrete type")
		}
		// The kinds up to this one are numbers and bool, which JSON keeps or refuses.
		if item := value.Type().Elem().Kind(); item > reflect.Complex128 {
			for index := range value.Len() {
				c.refuse(value.Index(index))
			}
		}
	case reflect.Map:
		if key := value.Type().Key(); key.Kind() == reflect.Interface || hasMarshaler(key) {
			refuseRepeatedNames(value)
		}
		for entry := value.MapRange(); entry.Next(); {
			c.refuse(entry.Key())
			c.refuse(entry.Value())
		}
	case reflect.Struct:
		c.refuseFields(value)
	}
}

func (c lossCheck) refuseFields(value reflect.Value) {
	c.isInStruct = true
	fields := jsonFieldsOf(value.Type())
	for _, field := range fields {
		member, err := value.FieldByIndexErr(field.Index)
		switch {
		case err != nil: // It lies behind an embedded pointer that is nil.
		case field.omission == "":
			if c.needsUnmarshal() && !c.isInAnyField && (field.Anonymous || len(field.Index) > 1) {
				refuseUnexportedPointer(value, field.Index)
			}
			if c.refuse(member); field.name == "" {
				refuseRepeatedNames(value)
			}
		case c.isStored && !member.IsZero():
			panic(fmt.Sprintf("JSON cannot hold the field %s of %v: %s, or tag it with `json:\"-\"`", field.Name, value.Type(), field.omission))
		}
	}
	if len(fields) > 0 && !slices.ContainsFunc(fields, func(field jsonField) bool { return field.IsExported() || len(field.Index) > 1 }) {
		panic(fmt.Sprintf("JSON cannot hold a %v: begin the names of its fields with capitals", value.Type()))
	}
}

// refuseUnexportedPointer looks on the way to a field for an embedded pointer that json.Unmarshal could not set.
func refuseUnexportedPointer(value reflect.Value, index []int) {
	for depth := range index {
		field := value.Type().FieldByIndex(index[:depth+1])
		if !field.IsExported() && field.Type.Kind() == reflect.Pointer && !value.FieldByIndex(index[:depth+1]).IsNil() {
			panic(fmt.Sprintf("JSON cannot be read into the embedded %v of %v: embed it without the pointer", field.Type, value.Type()))
		}
	}
}

func refuseRepeatedNames(value reflect.Value) {
	if value.CanInterface() && !jsontext.Value(encodeJSON(value.Interface())).IsValid(jsontext.AllowInvalidUTF8(true)) {
		panic(fmt.Sprintf(`JSON cannot hold a %v in which two keys have one text, such as 1 and "1"`, value.Type()))
	}
}

// refuseBorrowedMarshaler finds a struct that embeds a type such as time.Time, whose method then writes only that part.
func refuseBorrowedMarshaler(value, subject reflect.Value) {
	for index := range value.NumField() {
		field, part := value.Type().Field(index), value.Field(index)
		if part.CanAddr() && part.Kind() == reflect.Struct {
			part = part.Addr()
		}
		if !field.Anonymous || !hasMarshaler(part.Type()) || !part.CanInterface() || !bytes.Equal(encodeJSON(part.Interface()), encodeJSON(subject.Interface())) {
			continue
		}
		for other, member := range value.Fields() {
			if other.Name != field.Name && other.Tag.Get("json") != "-" && !member.IsZero() {
				panic(fmt.Sprintf("JSON cannot hold the field %s of %v: give the embedded %v a name", other.Name, value.Type(), field.Type))
			}
		}
	}
}
