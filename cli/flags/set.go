package flags

import (
	"slices"
	"strings"
)

// Set holds the flags of one command, with the values that the user gave.
type Set []*Flag

// Lookup finds a flag by its long name.
func (s Set) Lookup(long string) *Flag {
	for _, f := range s {
		if f.Long == long {
			return f
		}
	}
	return nil
}

func (s Set) short(name string) *Flag {
	for _, f := range s {
		if f.Short != "" && f.Short == name {
			return f
		}
	}
	return nil
}

// Changed reports whether the user gave the flag. It is false for flags that the command does not have.
func (s Set) Changed(long string) bool {
	f := s.Lookup(long)
	return f != nil && f.changed
}

// AnyChanged reports whether the user gave any of the flags.
func (s Set) AnyChanged(longs ...string) bool {
	for _, long := range longs {
		if s.Changed(long) {
			return true
		}
	}
	return false
}

// Names returns the long names of the flags.
func (s Set) Names() []string {
	var names []string
	for _, f := range s {
		names = append(names, f.Long)
	}
	return names
}

// Get returns a flag's value, or the zero value if the command has no such flag. It panics if the flag has another
// type.
func Get[T any](s Set, long string) T {
	f := s.Lookup(long)
	if f == nil {
		var zero T
		return zero
	}
	return f.value().(T)
}

// Text returns the value of a Text flag.
func (s Set) Text(long string) string { return Get[string](s, long) }

// Bool returns the value of a Bool flag.
func (s Set) Bool(long string) bool { return Get[bool](s, long) }

// List returns the values of a List flag.
func (s Set) List(long string) []string { return Get[[]string](s, long) }

// Err returns the error of the first flag with an invalid value.
func (s Set) Err() error {
	for _, f := range s {
		if f.err != nil {
			return f.err
		}
	}
	return nil
}

// Assign gives the flags their values, which have the form of Line.Flags.
func (s Set) Assign(values ...string) error {
	for _, text := range values {
		name, value, _ := strings.Cut(strings.TrimPrefix(text, "--"), "=")
		if err := (*target)(s.Lookup(name)).Set(value); err != nil {
			return err
		}
	}
	return nil
}

// Without returns the flags except for those with the given long names.
func (s Set) Without(longs ...string) Set {
	return slices.DeleteFunc(slices.Clone(s), func(f *Flag) bool { return slices.Contains(longs, f.Long) })
}

// Inherit returns the flags of a command together with those of its group. Of two flags with the same name, it keeps the
// command's, unless the user gave only the group's.
func (s Set) Inherit(group Set) Set {
	all := s
	for _, f := range group {
		if own := s.Lookup(f.Long); own == nil || f.changed && !own.changed {
			all = append(all.Without(f.Long), f)
		}
	}
	return all
}
