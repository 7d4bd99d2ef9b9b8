package release

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"
	"slices"

	"github.com/shoal-cluster/shoal/cluster/lib/atomicfile"
)

// maxIndexSize limits each file of an Index.
const maxIndexSize = 64 << 10

// Release is a verified release, whose files can be fetched.
type Release struct {
	Contents
	Index  Index
	source source
}

// Open reads and verifies the index of a release. With a nil key, it does not check the signature.
//
// The location is a directory, a base URL, or the path or URL of one file in a release. If that file is an archive or a
// package, Files has only that file. The index must be beside it.
func Open(ctx context.Context, location string, key *PublicKey) (*Release, error) {
	source, name, err := locate(location)
	if err != nil {
		return nil, err
	}
	index, err := readIndex(ctx, source, key != nil)
	if err != nil {
		return nil, fmt.Errorf("read the release at %s: %w", source, err)
	}
	contents, err := index.Verify(key)
	if err != nil {
		return nil, fmt.Errorf("verify the release at %s: %w", source, err)
	}
	if name != "" && !isIndexFile(name) {
		contents.Files = slices.DeleteFunc(contents.Files, func(f File) bool { return f.Name != name })
		if len(contents.Files) == 0 {
			return nil, fmt.Errorf("%q is not an archive or a package of release %s at %s", name, contents.Version, source)
		}
	}
	return &Release{Contents: contents, Index: index, source: source}, nil
}

func isIndexFile(name string) bool {
	return name == ChecksumFile || name == SignatureFile || name == ManifestFile
}

func readIndex(ctx context.Context, from source, needsSignature bool) (index Index, err error) {
	index.Checksums, err = readIndexFile(ctx, from, ChecksumFile)
	if err == nil {
		index.Manifest, err = readIndexFile(ctx, from, ManifestFile)
	}
	if errors.Is(err, fs.ErrNotExist) {
		return Index{}, fmt.Errorf("%w; a release has %s and %s beside its packages", err, ChecksumFile, ManifestFile)
	}
	if err != nil {
		return Index{}, err
	}
	index.Signature, err = readIndexFile(ctx, from, SignatureFile)
	// S3 answers "403 Forbidden" for a missing file.
	isUnsigned := errors.Is(err, fs.ErrNotExist) || errors.Is(err, fs.ErrPermission) && !needsSignature
	if err != nil && !isUnsigned {
		return Index{}, err
	}
	return index, nil
}

func readIndexFile(ctx context.Context, from source, name string) ([]byte, error) {
	file, err := from.open(ctx, name)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	text, err := io.ReadAll(io.LimitReader(file, maxIndexSize+1))
	if err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	if len(text) > maxIndexSize {
		return nil, fmt.Errorf("%s is larger than %d bytes", name, maxIndexSize)
	}
	return text, nil
}

// Fetch copies a file into an existing directory, and returns its path. The file appears only if its checksum is correct.
func (r *Release) Fetch(ctx context.Context, f File, dir string) (string, error) {
	content, err := r.source.open(ctx, f.Name)
	if err != nil {
		return "", fmt.Errorf("read the release at %s: %w", r.source, err)
	}
	defer content.Close()
	path := filepath.Join(dir, f.Name)
	if err := atomicfile.WriteWith(path, 0o644, func(w io.Writer) error { return f.Copy(w, content) }); err != nil {
		return "", err
	}
	return path, nil
}
