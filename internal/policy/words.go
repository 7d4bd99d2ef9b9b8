package policy

import (
	"cmp"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"sync"

	"github.com/docker/docker/api/types/swarm"
)

// The compiler of conditions calls types what Go does. This file says it in the words of the
// people who write policies.

// vocabulary has the types of all values that a condition can have.
type vocabulary struct {
	types map[string]reflect.Type // by their names in Go
	names *regexp.Regexp          // any of these names
}

var words = sync.OnceValue(func() vocabulary {
	v := vocabulary{types: map[string]reflect.Type{}}
	v.add(reflect.TypeFor[swarm.ServiceSpec]())
	for _, t := range []reflect.Type{
		reflect.TypeFor[string](), reflect.TypeFor[bool](), reflect.TypeFor[int](), reflect.TypeFor[float64](), reflect.TypeFor[any](),
		reflect.TypeFor[[]any](), reflect.TypeFor[map[string]any](),
	} {
		v.add(t)
	}
	var names []string
	for name := range v.types {
		names = append(names, regexp.QuoteMeta(name))
	}
	slices.SortFunc(names, func(a, b string) int { return cmp.Compare(len(b), len(a)) }) // []string before string
	v.names = regexp.MustCompile(`(^|[ (,])(` + strings.Join(names, "|") + `)($|[ ),])`)
	return v
})

func (v vocabulary) add(t reflect.Type) {
	if v.types[t.String()] != nil {
		return
	}
	v.types[t.String()] = t
	switch t.Kind() {
	case reflect.Struct:
		for i := range t.NumField() {
			v.add(t.Field(i).Type)
		}
	case reflect.Pointer, reflect.Slice:
		v.add(t.Elem())
	case reflect.Map:
		v.add(t.Key())
		v.add(t.Elem())
	}
}

// word returns what users call a type.
func word(t reflect.Type) string {
	switch t.Kind() {
	case reflect.Pointer:
		return word(t.Elem())
	case reflect.String:
		return "text"
	case reflect.Bool:
		return "true or false"
	case reflect.Slice, reflect.Array:
		return "a list"
	case reflect.Map:
		return "a map"
	case reflect.Struct:
		return "a group of fields"
	case reflect.Interface:
		return "any value"
	}
	return "a number"
}

var (
	noField    = regexp.MustCompile(`^type (\S+) has no (?:field|method) (\S+)$`)
	noName     = regexp.MustCompile(`^unknown name (\S+)$`)
	mismatched = regexp.MustCompile(`^invalid operation: (\S+) \(mismatched types? (.+)\)$`)
	function   = regexp.MustCompile(`\bfunc\([^)]*\)(?: [^ )]+)?`)
	notBool    = regexp.MustCompile(`^expected bool, but got (.+)$`)
)

// phrases are other words of programmers.
var phrases = strings.NewReplacer(
	"builtin ", "", "takes only array", "takes only a list", "array elements", "elements of a list", "in array", "in a list", "an integer", "a number",
	"predicate should return boolean", "the condition in the function must be true or false", "non-bool expression", "what must be true or false", " used as condition", "",
	"(type ", "(got ", "as type ", "as ", " is not callable", " is no function",
)

// plain returns an error's text without Go's names of types.
func plain(text string) string {
	if m := noField.FindStringSubmatch(text); m != nil {
		return "there is no field " + m[2] + fieldsOf(words().types[m[1]])
	}
	if m := noName.FindStringSubmatch(text); m != nil {
		return "there is no " + m[1] + ": a condition begins with spec, stack, preview or image"
	}
	if m := mismatched.FindStringSubmatch(text); m != nil {
		return m[1] + " cannot be used with " + plainTypes(m[2])
	}
	if m := notBool.FindStringSubmatch(text); m != nil {
		return "the condition must be true or false, and is " + plainTypes(m[1])
	}
	return plainTypes(phrases.Replace(text))
}

// plainTypes replaces Go's names of types.
func plainTypes(text string) string {
	v := words()
	text = function.ReplaceAllString(text, "a function")
	for range 2 { // one separator may belong to two names
		text = v.names.ReplaceAllStringFunc(text, func(found string) string {
			m := v.names.FindStringSubmatch(found)
			return m[1] + word(v.types[m[2]]) + m[3]
		})
	}
	return text
}

// fieldsOf lists the fields that there are instead.
func fieldsOf(t reflect.Type) string {
	for t != nil && t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	if t == nil {
		return ""
	}
	if t.Kind() != reflect.Struct {
		return " in " + word(t)
	}
	var names []string
	for _, f := range reflect.VisibleFields(t) {
		if f.IsExported() && !f.Anonymous {
			names = append(names, f.Name)
		}
	}
	return ": there are " + strings.Join(names, ", ")
}
