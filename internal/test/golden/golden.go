// Package golden checks that types which are stored or sent over the network keep the JSON encoding of
// earlier releases.
//
// Each package with such types lists them in its formats_test.go. The package's file testdata/formats has one
// line per type, with the type's name and its encoding when every field is set. Existing lines never change.
// If a type gains a field, a new line is added. Data in each recorded form exists in some cluster, and must
// stay the same when it is decoded and encoded again.
package golden

import (
	"bytes"
	"encoding/json"
	"flag"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/shoal-cluster/shoal/cluster/lib/atomicfile"
)

// File is the path of the file in which a package records the JSON encodings of its types.
const File = "testdata/formats"

var update = flag.Bool("update-formats", false, "record types and fields that are new in "+File)

const (
	whenLost = `nodes and data of earlier releases have it so: give the field its name and type back (a struct tag will do)`
	whenFull = `a field that is new must be left out while it is zero: omitempty, or omitzero`
	whenNew  = `if the field may be missing, and dropped by an older manager that writes the object again, record it: go test -run '^%s$' . -update-formats`
)

// Check compares the JSON encodings of types with the recorded encodings. For a pointer, Check fills every
// field of the pointed-to type with sample data. Any other value, such as a table of constants, is encoded
// unchanged. Check also fails if a field's name suggests a secret but the field does not use a type from
// package secret.
func Check(t *testing.T, types map[string]any) {
	t.Helper()
	recorded, err := read()
	if err != nil {
		t.Fatal(err)
	}
	for name := range recorded {
		if _, ok := types[name]; !ok {
			t.Errorf("%s is recorded in %s, and not checked any more", name, File)
		}
	}
	changed := false
	seen := map[reflect.Type]bool{}
	for _, name := range slices.Sorted(maps.Keys(types)) {
		for _, field := range printableSecrets(reflect.TypeOf(types[name]), seen) {
			t.Errorf("%s: %s %s", name, field, whenPrinted)
		}
		v := newValue(types[name])
		now, err := json.Marshal(v.filled)
		if err != nil {
			t.Errorf("%s: %v", name, err)
			continue
		}
		intact := true
		for _, old := range recorded[name] {
			intact = rewritten(t, name, v, old) && intact
		}
		d := difference{added: []string{"the type"}}
		if n := len(recorded[name]); n > 0 {
			d = compare(recorded[name][n-1], now)
		}
		for _, path := range d.lost {
			t.Errorf("%s: %s: %s", name, path, whenLost)
			intact = false
		}
		if !intact || len(d.added) == 0 {
			continue
		}
		if !*update {
			t.Errorf("%s: %s is new: "+whenNew, name, strings.Join(d.added, ", "), t.Name())
			continue
		}
		recorded[name] = append(recorded[name], now)
		changed = true
	}
	if changed {
		if err := write(recorded); err != nil {
			t.Fatal(err)
		}
	}
}

// rewritten reports whether a recorded JSON encoding is unchanged after it is decoded and encoded again.
func rewritten(t *testing.T, name string, v value, old []byte) bool {
	t.Helper()
	if v.empty == nil {
		return true
	}
	into := v.empty()
	if err := json.Unmarshal(old, into); err != nil {
		t.Errorf("%s: what earlier releases wrote cannot be read: %v", name, err)
		return false
	}
	again, err := json.Marshal(into)
	if err != nil {
		t.Errorf("%s: %v", name, err)
		return false
	}
	d := compare(old, again)
	for _, path := range d.lost {
		t.Errorf("%s: %s: %s", name, path, whenLost)
	}
	for _, path := range d.added {
		t.Errorf("%s: %s is written without a value: %s", name, path, whenFull)
	}
	return len(d.lost)+len(d.added) == 0
}

// difference lists the field paths, such as Spec.Labels, that were lost or added between two JSON encodings.
type difference struct{ lost, added []string }

func compare(old, now []byte) difference {
	var d difference
	d.walk("", decode(old), decode(now))
	return d
}

// decode parses JSON and keeps numbers as they are written, without rounding them to floats.
func decode(raw []byte) (v any) {
	dec := json.NewDecoder(bytes.NewReader(raw))
	dec.UseNumber()
	if err := dec.Decode(&v); err != nil {
		return fmt.Sprintf("unreadable: %v", err)
	}
	return v
}

func (d *difference) walk(path string, old, now any) {
	a, isObject := old.(map[string]any)
	b, stillObject := now.(map[string]any)
	if isObject && stillObject {
		for _, key := range slices.Sorted(maps.Keys(a)) {
			if at := join(path, key); b[key] == nil && a[key] != nil {
				d.lost = append(d.lost, at+" is missing")
			} else {
				d.walk(at, a[key], b[key])
			}
		}
		for _, key := range slices.Sorted(maps.Keys(b)) {
			if _, ok := a[key]; !ok {
				d.added = append(d.added, join(path, key))
			}
		}
		return
	}
	x, isList := old.([]any)
	y, stillList := now.([]any)
	if isList && stillList && len(x) <= len(y) {
		for i := range x {
			d.walk(path+"[]", x[i], y[i])
		}
		for _, more := range y[len(x):] {
			d.added = append(d.added, fmt.Sprintf("%s[] %v", path, more))
		}
		return
	}
	if was, is := fmt.Sprint(old), fmt.Sprint(now); was != is {
		d.lost = append(d.lost, fmt.Sprintf("%s is %.60s instead of %.60s", path, is, was))
	}
}

func join(path, key string) string { return strings.TrimPrefix(path+"."+key, ".") }

func read() (map[string][][]byte, error) {
	raw, err := os.ReadFile(File)
	if os.IsNotExist(err) && *update {
		err = nil
	}
	lines := map[string][][]byte{}
	for line := range bytes.Lines(raw) {
		name, encoding, _ := bytes.Cut(bytes.TrimSpace(line), []byte(" "))
		lines[string(name)] = append(lines[string(name)], encoding)
	}
	return lines, err
}

func write(lines map[string][][]byte) error {
	var out bytes.Buffer
	for _, name := range slices.Sorted(maps.Keys(lines)) {
		for _, encoding := range lines[name] {
			fmt.Fprintf(&out, "%s %s\n", name, encoding)
		}
	}
	if err := os.MkdirAll(filepath.Dir(File), 0o755); err != nil {
		return err
	}
	return atomicfile.Write(File, out.Bytes(), 0o644)
}
