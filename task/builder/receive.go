package builder

import (
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/docker/go-units"
	"github.com/klauspost/compress/gzip"
	"github.com/tonistiigi/fsutil"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/content"
)

const (
	// maxListBytes limits the memory used for the file list of a build context, because file names may be long.
	maxListBytes = 128 << 20
	// spareBytes is the disk space that builds must leave free for the node's state and its tasks.
	spareBytes = 256 << 20
	// trimThresholdBytes is how many bytes can be added to the build context cache without first checking the cache's
	// total size. Run trims the cache later.
	trimThresholdBytes = 1 << 20
	// wantedPerFrame is the number of indexes of requested files that fit in one protocol frame.
	wantedPerFrame = 50_000
)

// receive reads the file list of a build context from the client, and requests the file contents that are not
// in this node's cache. The caller must hold the lock on the build context.
func (c *cache) receive(key string, compressed io.Reader, out *output) (*Files, error) {
	in, err := gzip.NewReader(compressed)
	if err != nil {
		return nil, interrupted(err)
	}
	list, err := readList(in)
	if err != nil {
		return nil, err
	}
	dir, has := c.blobs.ScopeDir(key), c.contents(key)
	wanted, bytes, stale := compare(list, has)
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, err
	}
	for _, name := range stale {
		if err := os.Remove(filepath.Join(dir, name)); err != nil {
			return nil, err
		}
	}
	if err := c.makeRoom(bytes); err != nil {
		return nil, err
	}
	for some := range slices.Chunk(wanted, wantedPerFrame) {
		if err := out.json(api.FrameWanted, some); err != nil {
			return nil, interrupted(err)
		}
	}
	if err := out.frame(api.FrameEOF, nil); err != nil {
		return nil, interrupted(err)
	}
	data := &frameData{from: in}
	for _, i := range wanted {
		err := c.blobs.Put(key, blobOf(list[i]), data)
		if errors.Is(err, content.ErrDamaged) {
			return nil, fmt.Errorf("%s changed while it was sent: deploy again", list[i].Path)
		}
		if err != nil {
			return nil, err
		}
	}
	return newFiles(c.blobs, key, list, time.Now())
}

func readList(in io.Reader) (list []api.BuildFile, err error) {
	for size := 0; ; {
		kind, payload, err := api.ReadFrame(in)
		if err != nil {
			return nil, interrupted(err)
		}
		if kind == api.FrameEOF {
			return list, validate(list)
		}
		var some []api.BuildFile
		if err := json.Unmarshal(payload, &some); err != nil {
			return nil, fmt.Errorf("read the list of files: %w", err)
		}
		if list, size = append(list, some...), size+len(payload); len(list) > api.MaxContextFiles || size > maxListBytes {
			return nil, fmt.Errorf("the build context has too many files: the limit is %d", api.MaxContextFiles)
		}
	}
}

// validate returns an error unless the file list of a build context forms a valid tree, is sorted in
// directory walk order, and is within the size limits.
func validate(list []api.BuildFile) error {
	dirs, sizes := map[string]bool{".": true}, map[string]int64{}
	var total int64
	for i, f := range list {
		kind := f.Mode &^ (fs.ModePerm | fs.ModeSetuid | fs.ModeSetgid | fs.ModeSticky)
		size, seen := sizes[f.Hash]
		why := ""
		switch {
		case !fs.ValidPath(f.Path) || f.Path == "." || strings.Contains(f.Path, "\x00"):
			why = "is not a path inside the context"
		case !dirs[path.Dir(f.Path)] || i > 0 && fsutil.ComparePath(list[i-1].Path, f.Path) >= 0:
			why = "is out of order, or its parent directory is missing"
		case kind != 0 && kind != fs.ModeDir && kind != fs.ModeSymlink || (kind == fs.ModeSymlink) != (f.Link != ""):
			why = "is not a file, a directory or a link"
		case kind != 0 && (f.Hash != "" || f.Size != 0):
			why = "cannot have a content"
		case kind == 0 && (len(f.Hash) != 2*sha256.Size || strings.Trim(f.Hash, "0123456789abcdef") != ""):
			why = "has no SHA-256"
		case f.Size < 0 || seen && size != f.Size:
			why = "has a wrong size"
		case f.Size > api.MaxContextBytes-total:
			why = "makes it larger than " + units.BytesSize(api.MaxContextBytes)
		}
		if why != "" {
			return fmt.Errorf("%q of the context %s", f.Path, why)
		}
		total, sizes[f.Hash] = total+f.Size, f.Size
		if kind == fs.ModeDir {
			dirs[f.Path] = true
		}
	}
	return nil
}

// compare compares the file list of a build context with its cache directory. It returns the indexes of the
// files whose contents are missing (one index per distinct content), the disk space that these contents need,
// and the names of cached files that are no longer needed.
func compare(list []api.BuildFile, has map[string]int64) (wanted []int, bytes int64, stale []string) {
	needed := map[string]bool{timesName: true}
	for i, f := range list {
		if f.Size == 0 || needed[f.Hash] {
			continue
		}
		needed[f.Hash] = true
		if has[f.Hash] != f.Size {
			wanted, bytes = append(wanted, i), bytes+max(f.Size, blockSize)
		}
	}
	for name := range has {
		if !needed[name] {
			stale = append(stale, name)
		}
	}
	return wanted, bytes, stale
}

// makeRoom trims the cache if necessary, and returns an error if the disk has too little free space for the
// given number of new bytes. It requires three times that number, because the engine copies the files once
// for the build and once more into the image.
func (c *cache) makeRoom(more int64) error {
	if more > trimThresholdBytes {
		c.trim(more, time.Now())
	}
	disk, err := c.disk(c.dir)
	if err != nil {
		return err
	}
	if need := uint64(3*more + spareBytes); disk.Free < need {
		return fmt.Errorf("its disk has %s free, but %s of new files need %s: free some space, or exclude files with .dockerignore",
			units.BytesSize(float64(disk.Free)), units.BytesSize(float64(more)), units.BytesSize(float64(need)))
	}
	return nil
}

// frameData reads the payloads of frames as one stream.
type frameData struct {
	from io.Reader
	rest []byte
}

func (d *frameData) Read(p []byte) (n int, err error) {
	for len(d.rest) == 0 {
		if _, d.rest, err = api.ReadFrame(d.from); err != nil {
			return 0, interrupted(err)
		}
	}
	n = copy(p, d.rest)
	d.rest = d.rest[n:]
	return n, nil
}
