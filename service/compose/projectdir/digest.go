package projectdir

import (
	"archive/tar"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"strings"
	"sync"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// Summary describes a tar archive.
type Summary struct {
	// Digest identifies the names and the content of the files and symlinks. So it is the same for all checkouts of a commit.
	Digest  string
	Entries []api.ProjectEntry
}

// Summarize reads the tar archive that write writes.
func Summarize(write func(io.Writer) error) (Summary, error) {
	reader, writer := io.Pipe()
	var writing sync.WaitGroup
	writing.Go(func() { writer.CloseWithError(write(writer)) })
	defer writing.Wait()
	defer reader.Close()
	hash := sha256.New()
	archive := tar.NewReader(reader)
	var entries []api.ProjectEntry
	var size int64
	for {
		h, err := archive.Next()
		if errors.Is(err, io.EOF) {
			return Summary{Digest: hex.EncodeToString(hash.Sum(nil)), Entries: entries}, nil
		}
		if err != nil {
			return Summary{}, err
		}
		// The archive may come from any client, and a few compressed bytes can stand for many entries, long names or a huge file.
		size += min(h.Size, api.MaxProjectBytes+1)
		if len(entries) >= api.MaxProjectEntries || len(h.Name) > maxName || size > api.MaxProjectBytes {
			return Summary{}, ErrTooLarge
		}
		isDir := h.Typeflag == tar.TypeDir
		// The name is copied, because it can be part of a much larger extended header.
		entries = append(entries, api.ProjectEntry{Name: strings.Clone(h.Name), IsDir: isDir, Mode: h.Mode, UID: h.Uid, GID: h.Gid})
		if isDir {
			continue
		}
		fmt.Fprintf(hash, "%q %q %d\n", h.Name, h.Linkname, h.Size)
		if _, err := io.Copy(hash, archive); err != nil {
			return Summary{}, err
		}
	}
}

// maxName is the longest path that Linux accepts.
const maxName = 4096
