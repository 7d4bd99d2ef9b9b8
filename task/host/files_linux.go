package host

import (
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"shoal/cluster/api"
	"shoal/cluster/lib/atomicfile"
	"shoal/cluster/lib/release"
)

// workDir holds the files through which the old daemon, the installer and the new daemon communicate. They have
// different versions, so names and formats must stay compatible.
type workDir string

func workDirOf(dataDir string) workDir { return workDir(filepath.Join(dataDir, "upgrade")) }

func (d workDir) packed() string    { return filepath.Join(string(d), "release") }
func (d workDir) staged() string    { return filepath.Join(string(d), "staged.json") }
func (d workDir) job() string       { return filepath.Join(string(d), "job.json") }
func (d workDir) confirmed() string { return filepath.Join(string(d), "confirmed.json") }

func (d workDir) discardStaged() error { return removeFiles(d.staged(), d.packed()) }

// job is the upgrade of this node. The old daemon creates it, and only the installer changes it.
type job struct {
	RunID      string
	File       api.ReleaseFile
	Kind       release.Kind
	OldVersion string
	Binary     string // the path of the daemon's binary
	Socket     string // the daemon's API
	// Accepted is set once the new daemon has proved to work.
	Accepted bool   `json:",omitempty"`
	Finished bool   `json:",omitempty"`
	Failure  string `json:",omitempty"`
}

// Both files are beside the binary, because a rename is atomic only within a file system.
func previousBinary(binary string) string {
	return filepath.Join(filepath.Dir(binary), ".shoal-previous")
}

func nextBinary(binary string) string { return filepath.Join(filepath.Dir(binary), ".shoal-next") }

// load returns the zero value if the file does not exist.
func load[T any](path string) (value T, err error) {
	raw, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return value, nil
	}
	if err == nil {
		err = json.Unmarshal(raw, &value)
	}
	return value, err
}

func save(path string, value any) error {
	raw, err := json.Marshal(value)
	if err != nil {
		return err
	}
	return atomicfile.Write(path, raw, 0o600)
}

func removeFiles(paths ...string) error {
	for _, path := range paths {
		if err := os.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}

// link gives a file a second name, which needs no space on the disk.
func link(existing, name string) error {
	if err := removeFiles(name); err != nil {
		return err
	}
	if err := os.Link(existing, name); err != nil {
		return err
	}
	return atomicfile.SyncDir(filepath.Dir(name))
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}

func isSameFile(a, b string) bool {
	first, errA := os.Stat(a)
	second, errB := os.Stat(b)
	return errA == nil && errB == nil && os.SameFile(first, second)
}

func hasSameContent(a, b string) bool {
	first, errA := release.Checksum(a)
	second, errB := release.Checksum(b)
	return errA == nil && errB == nil && first == second
}
