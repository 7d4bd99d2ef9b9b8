package host

import (
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/content"
	"github.com/shoal-cluster/shoal/cluster/lib/atomicfile"
	"github.com/shoal-cluster/shoal/cluster/lib/release"
)

// workDir holds the files through which the old daemon, the installer and the new daemon communicate. They have
// different versions, so names and formats must stay compatible.
type workDir string

func workDirOf(dataDir string) workDir { return workDir(filepath.Join(dataDir, "upgrade")) }

func (d workDir) staged() string    { return filepath.Join(string(d), "staged.json") }
func (d workDir) job() string       { return filepath.Join(string(d), "job.json") }
func (d workDir) confirmed() string { return filepath.Join(string(d), "confirmed.json") }

// releaseScope is the only scope in the content store of upgrades.
const releaseScope = "release"

func (d workDir) storeDir() string {
	return filepath.Join(filepath.Dir(string(d)), content.Dir, "upgrades")
}

func (d workDir) store() *content.Store { return content.New(d.storeDir(), content.Options{}) }

func blobOf(file api.ReleaseFile) api.Blob {
	return api.Blob{Digest: "sha256:" + file.SHA256, Size: file.Size}
}

// packed returns the path of a staged file, which package managers need.
func (d workDir) packed(file api.ReleaseFile) string {
	return d.store().Path(releaseScope, blobOf(file).Digest)
}

// stagedFile returns the zero value if the node has no complete file, so that the file is sent again.
func (d workDir) stagedFile() api.ReleaseFile {
	file, err := load[api.ReleaseFile](d.staged())
	if err != nil || !d.store().Has(releaseScope, blobOf(file)) {
		return api.ReleaseFile{}
	}
	return file
}

func (d workDir) discardStaged() error {
	// The margin covers a clock that was set back.
	return errors.Join(removeFiles(d.staged()), d.store().Collect(nil, time.Now().AddDate(1, 0, 0)))
}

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
