// Package flags implements Docker's command-line flag syntax: long and short names, combined short flags,
// values after a space or "=", flags after arguments, and lists that are not split on commas. The flags
// implement urfave/cli's flag interface. Because urfave/cli parses with Go's stricter flag package, this
// package rewrites the arguments into a form that the flag package accepts.
package flags

import (
	"flag"
	"fmt"

	"github.com/shoal-cluster/shoal/cluster/lib/parse"
)

// Flag is one flag of one command. It implements cli.Flag.
type Flag struct {
	Long  string
	Short string
	Type  string // shown in help: "list", "duration"; empty for booleans
	Usage string
	// Default is the default value shown in help. The default may be applied by the server rather than the client.
	Default string
	// Hidden flags are accepted, but do not appear in help or shell completion.
	Hidden bool

	set     func(string) error
	value   func() any
	boolean bool
	changed bool
	err     error
}

// String returns the flag's name for error messages: "-p, --publish".
func (f *Flag) String() string {
	if f.Short != "" {
		return "-" + f.Short + ", --" + f.Long
	}
	return "--" + f.Long
}

// Names returns only the flag's long name, because Parse has already replaced short names with long ones.
func (f *Flag) Names() []string { return []string{f.Long} }

// IsSet reports whether the user gave the flag.
func (f *Flag) IsSet() bool { return f.changed }

// Apply registers the flag with the parser.
func (f *Flag) Apply(set *flag.FlagSet) error {
	set.Var((*target)(f), f.Long, f.Usage)
	return nil
}

// WithDefault sets the default shown in help.
func (f *Flag) WithDefault(text string) *Flag {
	f.Default = text
	return f
}

// Hide marks the flag as hidden.
func (f *Flag) Hide() *Flag {
	f.Hidden = true
	return f
}

// target implements flag.Value for a Flag.
type target Flag

func (t *target) String() string   { return "" }
func (t *target) IsBoolFlag() bool { return t.boolean }

func (t *target) Set(s string) error {
	if err := t.set(s); err != nil {
		t.err = fmt.Errorf("invalid argument %q for %q flag: %w", s, (*Flag)(t).String(), err)
		return t.err
	}
	t.changed = true
	return nil
}

// Var returns a flag with a single value. If the flag is repeated, the last value wins.
func Var[T any](long, short, kind, usage string, parse func(string) (T, error)) *Flag {
	var v T
	return &Flag{
		Long: long, Short: short, Type: kind, Usage: usage,
		set: func(s string) (err error) {
			parsed, err := parse(s)
			if err == nil {
				v = parsed
			}
			return err
		},
		value: func() any { return v },
	}
}

// Many returns a flag that may be repeated.
func Many[T any](long, short, kind, usage string, parse func(string) (T, error)) *Flag {
	var all []T
	return &Flag{
		Long: long, Short: short, Type: kind, Usage: usage,
		set: func(s string) error {
			parsed, err := parse(s)
			if err == nil {
				all = append(all, parsed)
			}
			return err
		},
		value: func() any { return all },
	}
}

// Bool returns a boolean flag.
func Bool(long, short, usage string) *Flag {
	f := Var(long, short, "", usage, parse.Bool)
	f.boolean = true
	return f
}

// Text returns a flag with a string value.
func Text(long, short, usage string) *Flag {
	return Var(long, short, "string", usage, func(s string) (string, error) { return s, nil })
}

// List returns a repeatable flag with string values.
func List(long, short, usage string) *Flag {
	return Many(long, short, "list", usage, func(s string) (string, error) { return s, nil })
}
