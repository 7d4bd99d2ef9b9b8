package policy

import (
	"cmp"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"sync"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/lib/lazyregexp"
)

// The compiler for policy conditions uses Go's type names in its errors. This file rewords those errors in
// terms that policy authors understand.

// vocabulary holds the Go types of all values that can occur in a policy condition.
type vocabulary struct {
	types map[string]reflect.Type // keyed by the Go name of the type
	names *regexp.Regexp          // matches any of the Go type names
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
	// Longer names come first, so that []string is matched before string.
	slices.SortFunc(names, func(a, b string) int { return cmp.Compare(len(b), len(a)) })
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

// word returns a plain-language name for a Go type, such as "a list".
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
	noField    = lazyregexp.New(`^type (\S+) has no (?:field|method) (\S+)$`)
	noName     = lazyregexp.New(`^unknown name (\S+)$`)
	mismatched = lazyregexp.New(`^invalid operation: (\S+) \(mismatched types? (.+)\)$`)
	function   = lazyregexp.New(`\bfunc\([^)]*\)(?: [^ )]+)?`)
	notBool    = lazyregexp.New(`^expected bool, but got (.+)$`)
)

// phrases replaces other programming jargon in the compiler's error messages with plain language.
var phrases = strings.NewReplacer(
	"builtin ", "", "takes only array", "takes only a list", "array elements", "elements of a list", "in array", "in a list", "an integer", "a number",
	"predicate should return boolean", "the condition in the function must be true or false", "non-bool expression", "a value that is not "+
		"true or false was used as a condition", " used as condition", "",
	"(type ", "(got ", "as type ", "as ", " is not callable", " is not a function",
)

// plain rewords an error message from the condition compiler so that it contains no Go type names.
func plain(text string) string {
	if m := noField().FindStringSubmatch(text); m != nil {
		return "there is no field " + m[2] + fieldsOf(words().types[m[1]])
	}
	if m := noName().FindStringSubmatch(text); m != nil {
		return "unknown name " + m[1] + ": a condition begins with spec, stack, preview or image"
	}
	if m := mismatched().FindStringSubmatch(text); m != nil {
		return m[1] + " cannot be used with " + plainTypes(m[2])
	}
	if m := notBool().FindStringSubmatch(text); m != nil {
		return "the condition must be true or false, but it is " + plainTypes(m[1])
	}
	return plainTypes(phrases.Replace(text))
}

// plainTypes replaces Go type names in a message with plain-language names.
func plainTypes(text string) string {
	v := words()
	text = function().ReplaceAllString(text, "a function")
	for range 2 { // Two passes are needed, because two adjacent type names may share one separator.
		text = v.names.ReplaceAllStringFunc(text, func(found string) string {
			m := v.names.FindStringSubmatch(found)
			return m[1] + word(v.types[m[2]]) + m[3]
		})
	}
	return text
}

// fieldsOf returns the end of an error message about an unknown field, which lists the fields that the type
// does have.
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
	return ": the available fields are " + strings.Join(names, ", ")
}
