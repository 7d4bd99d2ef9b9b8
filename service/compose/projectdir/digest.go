package projectdir

import (
	"archive/tar"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"sync"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// FilesDigest identifies what git stores of the files in a tar archive: names, content, symlinks and execute bits. So it is
// the same for all checkouts of a commit, whatever their owner and umask are. write must write the archive.
func FilesDigest(write func(io.Writer) error) (string, error) {
	reader, writer := io.Pipe()
	var writing sync.WaitGroup
	writing.Go(func() { writer.CloseWithError(write(writer)) })
	defer writing.Wait()
	defer reader.Close()
	hash := sha256.New()
	archive := tar.NewReader(reader)
	var entries, size int64
	for {
		h, err := archive.Next()
		if errors.Is(err, io.EOF) {
			return hex.EncodeToString(hash.Sum(nil)), nil
		}
		if err != nil {
			return "", err
		}
		// The archive may come from any client, and a few compressed bytes can stand for many entries or a huge file.
		entries++
		size += min(h.Size, api.MaxProjectBytes+1)
		if entries > api.MaxProjectEntries || size > api.MaxProjectBytes {
			return "", ErrTooLarge
		}
		if h.Typeflag == tar.TypeDir {
			continue
		}
		fmt.Fprintf(hash, "%q %q %t %d\n", h.Name, h.Linkname, h.Mode&0o100 != 0, h.Size)
		if _, err := io.Copy(hash, archive); err != nil {
			return "", err
		}
	}
}

// FilesDigest reads the archive's files again, and returns their FilesDigest. It returns "" if a file does not belong to
// the owner of the project's directory, because such an owner was set on purpose, and so is part of the file.
func (a *Archive) FilesDigest() (string, error) {
	info, err := os.Stat(a.packer.dir.Path)
	if err != nil {
		return "", err
	}
	owner, _, isKnown := OwnerOf(info)
	if isKnown && slices.ContainsFunc(a.packer.entries, func(e entry) bool { return e.header.Uid != owner }) {
		return "", nil
	}
	return FilesDigest(func(w io.Writer) error {
		return a.packer.writeTar(func(plain []byte) error {
			_, err := w.Write(plain)
			return err
		})
	})
}
