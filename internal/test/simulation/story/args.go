package story

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Args are the arguments of a step, in the order in which they are written. The methods that read a value return
// the zero value if the key is missing or the value has another type.
type Args []Arg

// Arg is one key=value pair.
type Arg struct {
	Key   string
	Value string
}

// NewArgs makes arguments from alternating keys and values. It panics if the last key has no value.
func NewArgs(pairs ...any) Args {
	if len(pairs)%2 != 0 {
		panic(fmt.Sprintf("story: the key %v has no value", pairs[len(pairs)-1]))
	}
	var args Args
	for pair := range slices.Chunk(pairs, 2) {
		args = args.With(fmt.Sprint(pair[0]), pair[1])
	}
	return args
}

// With returns a copy in which the key has the given value, formatted by fmt.Sprint.
func (a Args) With(key string, value any) Args {
	arg := Arg{Key: key, Value: fmt.Sprint(value)}
	changed := slices.Clone(a)
	if i := a.index(key); i >= 0 {
		changed[i] = arg
		return changed
	}
	return append(changed, arg)
}

// Has reports whether the key is present, even with an empty value.
func (a Args) Has(key string) bool {
	return a.index(key) >= 0
}

// Get returns the value of a key as text.
func (a Args) Get(key string) string {
	if i := a.index(key); i >= 0 {
		return a[i].Value
	}
	return ""
}

// Int returns the value of a key as an integer.
func (a Args) Int(key string) int {
	value, _ := strconv.Atoi(a.Get(key))
	return value
}

// Duration returns the value of a key as a duration.
func (a Args) Duration(key string) time.Duration {
	value, _ := time.ParseDuration(a.Get(key))
	return value
}

// Bool returns the value of a key as a boolean.
func (a Args) Bool(key string) bool {
	value, _ := strconv.ParseBool(a.Get(key))
	return value
}

// String returns the arguments as they appear in a story.
func (a Args) String() string {
	words := make([]string, len(a))
	for i, arg := range a {
		words[i] = arg.Key + "=" + quote(arg.Value)
	}
	return strings.Join(words, " ")
}

func (a Args) index(key string) int {
	return slices.IndexFunc(a, func(arg Arg) bool { return arg.Key == key })
}

// quote quotes a value only if the parser would not read it back otherwise.
func quote(value string) string {
	quoted := strconv.Quote(value)
	hasEscapes := quoted != `"`+value+`"`
	if value == "" || hasEscapes || strings.ContainsAny(value, " #&") {
		return quoted
	}
	return value
}
