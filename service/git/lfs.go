package git

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"os"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/go-git/go-git/v5/plumbing/filemode"
	"golang.org/x/sync/errgroup"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/git/placeholder"
)

const (
	// lfsPointer is the first line of the pointer file that Git LFS stores in place of a large file.
	lfsPointer = "version https://git-lfs.github.com/spec/v1\n"
	// maxPointer is the size of the largest file that Git LFS treats as a pointer.
	maxPointer = 1023
	// lfsBatchSize is the number of objects in one request to the batch API, and lfsDownloads the number of concurrent
	// downloads. Both are the defaults of Git LFS.
	lfsBatchSize = 100
	lfsDownloads = 8
)

// lfsObject identifies the content of a Git LFS file by its SHA-256 hash and its size.
type lfsObject struct {
	OID  string `json:"oid"`
	Size int64  `json:"size"`
}

// lfsFile is a Git LFS pointer in a commit.
type lfsFile struct {
	lfsObject
	path string
	mode filemode.FileMode
	// err is the reason why the file cannot be fetched.
	err error
}

func isPointer(data []byte) bool {
	first, _, _ := bytes.Cut(data, []byte("\n"))
	return len(data) <= maxPointer && string(bytes.TrimSuffix(first, []byte("\r")))+"\n" == lfsPointer
}

func parsePointer(name string, mode filemode.FileMode, data []byte) lfsFile {
	f := lfsFile{path: name, mode: mode}
	values := map[string]string{}
	for line := range strings.Lines(string(data)) {
		key, value, _ := strings.Cut(strings.TrimSpace(line), " ")
		values[key] = value
		if strings.HasPrefix(key, "ext-") {
			f.err = errors.New("its pointer needs an extension of Git LFS, which shoal does not run")
		}
	}
	oid, isSHA256 := strings.CutPrefix(values["oid"], "sha256:")
	hash, badHash := hex.DecodeString(oid)
	size, badSize := strconv.ParseInt(values["size"], 10, 64)
	if !isSHA256 || badHash != nil || len(hash) != sha256.Size || badSize != nil || size < 0 {
		f.err = errors.New("its pointer file is malformed")
	}
	f.lfsObject = lfsObject{OID: hex.EncodeToString(hash), Size: size}
	return f
}

// fetchLFS downloads the Git LFS files of a commit. dir is the commit's directory in the checkout.
func (lf *linkFetcher) fetchLFS(ctx context.Context, repository api.GitFetch, content *linked, dir string) {
	var wanted []*lfsFile
	for i := range content.lfsFiles {
		f := &content.lfsFiles[i]
		f.path = path.Join(dir, f.path)
		switch {
		case f.err != nil:
		case f.Size > maxBytes-lf.used.bytes:
			f.err = errTooLarge
		default:
			lf.used.bytes += f.Size
			wanted = append(wanted, f)
		}
	}
	var server *lfsServer
	var err error
	if len(wanted) > 0 {
		server, err = findLFSServer(ctx, repository, content.lfsconfig)
	}
	for batch := range slices.Chunk(wanted, lfsBatchSize) {
		if err == nil {
			err = lf.downloadBatch(ctx, server, batch)
		}
		if err != nil { // After a failed request, the server is not asked again.
			for _, f := range batch {
				f.err = err
			}
		}
	}
	for _, f := range content.lfsFiles {
		if f.err != nil {
			lf.skip(f.path, placeholder.LFSFile, f.err)
		}
	}
}

// downloadBatch asks the server where the files are, and downloads them. The error of a single file is stored in the file.
func (lf *linkFetcher) downloadBatch(ctx context.Context, server *lfsServer, files []*lfsFile) error {
	var objects []lfsObject
	for _, f := range files {
		if !slices.Contains(objects, f.lfsObject) {
			objects = append(objects, f.lfsObject)
		}
	}
	answers, err := server.batch(ctx, objects)
	if err != nil {
		return err
	}
	var downloads errgroup.Group
	downloads.SetLimit(lfsDownloads)
	for _, f := range files {
		downloads.Go(func() error {
			f.err = lf.replacePlaceholder(f.path, placeholder.LFSFile, func(file string) error {
				body, err := server.open(ctx, answers[f.OID])
				if err != nil {
					return err
				}
				defer body.Close()
				return writeVerified(file, f, body)
			})
			return nil
		})
	}
	return downloads.Wait()
}

// writeVerified writes the content of a Git LFS file, and fails unless it has the size and the hash of the pointer.
func writeVerified(name string, f *lfsFile, content io.Reader) error {
	file, err := os.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, permissions(f.mode))
	if err != nil {
		return err
	}
	hash := sha256.New()
	size, err := io.Copy(io.MultiWriter(file, hash), io.LimitReader(content, f.Size+1))
	if err := errors.Join(err, file.Close()); err != nil {
		return fmt.Errorf("download it: %w", err)
	}
	if size != f.Size || hex.EncodeToString(hash.Sum(nil)) != f.OID {
		return errors.New("the content that the Git LFS server sent does not have the size and the hash of the pointer")
	}
	return nil
}
