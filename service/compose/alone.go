package compose

import (
	"bytes"
	"cmp"
	"context"
	"io/fs"
	"os"
	"sync"

	"github.com/shoal-cluster/shoal/cluster/lib/bounded"
	"github.com/shoal-cluster/shoal/service/compose/encrypted"
)

// A stack file that a remote user sends must not be able to access files on this machine, because the process
// may be the daemon, which can read all files. Three measures ensure this. The checker rejects fields that
// refer to a file, and suggests an alternative. The adapter removes the fields whose files the compose-go
// library would load. Finally, file access is disabled for both this package and the library.

// localFileFields maps each Compose field that refers to a local file to a hint about what to write instead.
var localFileFields = map[string]string{
	"include":                 "paste the content of the included file",
	"services.*.env_file":     "list the file's variables under environment",
	"services.*.extends.file": "paste the extended service into this file, and remove the file field",
	"services.*.label_file":   "list the file's labels under labels",
	"secrets.*.file":          "create the secret first, and declare it with external: true; or read it from a variable with the environment field",
	"configs.*.file":          "paste the file's text into the content field",
}

// libraryLoadedFields lists the Compose fields whose files the compose-go library would read automatically.
var libraryLoadedFields = []string{"include", "services.*.env_file", "services.*.extends.file", "services.*.label_file"}

// disk reads files, unless file access is disabled for the stack. All file reads in this package go through disk.
type disk struct {
	none      bool
	artifacts map[string]*Artifact
	keys      *encrypted.Keys
	decrypted *decrypted
	inputs    *inputs           // inputs is nil without Input.Cluster.
	keysFlag  string            // keysFlag is the name of the flag that supplies decryption keys.
	warn      func(text string) // warn may be nil.
	// streams has the content of the pipes that were read, by path, because a project can be loaded twice. It may be nil.
	streams *sync.Map
}

func (in Input) disk() disk {
	return disk{
		none: in.Alone, artifacts: in.Artifacts, streams: new(sync.Map),
		keys: in.Keys, keysFlag: cmp.Or(in.KeysFlag, "--decrypt"), decrypted: newDecrypted(in), inputs: newInputs(in),
	}
}

// read reads a file that becomes part of the stack's sources.
func (d disk) read(path string) ([]byte, error) {
	data, err := d.readFile(path)
	if err == nil {
		d.inputs.noteText(path, data)
	}
	return data, err
}

// readFile reads at most maxFile bytes of a file.
func (d disk) readFile(path string) ([]byte, error) {
	if d.none {
		return nil, &fs.PathError{Op: "open", Path: path, Err: fs.ErrNotExist}
	}
	if name := unpacked(path); name != path {
		return readPacked(d.artifacts, name)
	}
	if d.streams == nil || !d.isStream(path) {
		return bounded.ReadFile(path, maxFile)
	}
	if data, wasRead := d.streams.Load(path); wasRead {
		return bytes.Clone(data.([]byte)), nil
	}
	data, err := bounded.ReadFile(path, maxFile)
	if err == nil {
		d.streams.Store(path, bytes.Clone(data))
	}
	return data, err
}

// size returns the maximum number of bytes that the read method would return, or 0 if the size is unknown. It
// does not open the file, because the file may be a pipe that can be read only once.
func (d disk) size(path string) int {
	if d.none || unpacked(path) != path {
		data, _ := d.readFile(path)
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

// noFilesLoader is the file loader for compose-go when file access is disabled. It reports every file as missing.
type noFilesLoader struct{}

func (noFilesLoader) Accept(string) bool { return true }
func (noFilesLoader) Dir(string) string  { return "" }

func (noFilesLoader) Load(_ context.Context, path string) (string, error) {
	return "", &fs.PathError{Op: "open", Path: path, Err: fs.ErrNotExist}
}
