package compose

import (
	"cmp"
	"context"
	"io/fs"
	"os"

	"shoal/cli/compose/encrypted"
	"shoal/internal/bounded"
)

// A stack file that somebody sends from elsewhere must not get at the files of this machine: the program may be the
// daemon, which can read all of them. Three things see to this. The checker refuses fields that name a file, and says
// what to write instead. The adapter leaves those out that the library would load. And neither this package nor the
// library has a disk to read from.

// ofMachine has the fields that name files of the machine on which a stack is read, and what to write instead.
var ofMachine = map[string]string{
	"include":                 "paste what is in it",
	"services.*.env_file":     "write its variables below environment",
	"services.*.extends.file": "paste the service, and leave file out",
	"services.*.label_file":   "write its labels below labels",
	"secrets.*.file":          "create the secret first, and declare it with external: true; or name a variable with environment",
	"configs.*.file":          "paste the text with content",
}

// loaded are those that compose-go would read by itself.
var loaded = []string{"include", "services.*.env_file", "services.*.extends.file", "services.*.label_file"}

// disk reads files, unless there are none for a stack. All files of this package are read with it.
type disk struct {
	none      bool
	artifacts map[string]*Artifact
	keys      *encrypted.Keys
	decrypted *decrypted
	keysFlag  string            // that gives keys
	warn      func(text string) // may be nil
}

func (in Input) disk() disk {
	return disk{
		none: in.Alone, artifacts: in.Artifacts,
		keys: in.Keys, keysFlag: cmp.Or(in.KeysFlag, "--decrypt"), decrypted: newDecrypted(in),
	}
}

// read reads at most maxFile bytes of a file.
func (d disk) read(path string) ([]byte, error) {
	if d.none {
		return nil, &fs.PathError{Op: "open", Path: path, Err: fs.ErrNotExist}
	}
	if name := unpacked(path); name != path {
		return readPacked(d.artifacts, name)
	}
	return bounded.ReadFile(path, maxFile)
}

// size returns how many bytes read would return at most, or 0 if that is unknown. It does not open the file, which may be a
// pipe that can be read only once.
func (d disk) size(path string) int {
	if d.none || unpacked(path) != path {
		data, _ := d.read(path)
		return len(data)
	}
	info, err := os.Stat(path)
	if err != nil {
		return 0
	}
	return int(min(info.Size(), maxFile))
}

// isStream reports whether a file is a pipe or a terminal, which can be read only once.
func (d disk) isStream(path string) bool {
	if d.none {
		return false
	}
	info, err := os.Stat(path)
	return err == nil && !info.Mode().IsRegular()
}

// nowhere is compose-go's way to files, if there are none.
type nowhere struct{}

func (nowhere) Accept(string) bool { return true }
func (nowhere) Dir(string) string  { return "" }

func (nowhere) Load(_ context.Context, path string) (string, error) {
	return "", &fs.PathError{Op: "open", Path: path, Err: fs.ErrNotExist}
}
