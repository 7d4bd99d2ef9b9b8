package api

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"strconv"
	"strings"
)

// Blob identifies data in a content store.
type Blob struct {
	Digest string // "sha256:" and 64 hexadecimal digits
	Size   int64
}

// BlobOf returns the digest and the size of data.
func BlobOf(data []byte) Blob {
	sum := sha256.Sum256(data)
	return Blob{Digest: digestPrefix + hex.EncodeToString(sum[:]), Size: int64(len(data))}
}

const digestPrefix = "sha256:"

// Validate returns an error unless the blob has a complete SHA-256 digest, and a size from 0 to maxSize.
func (b Blob) Validate(maxSize int64) error {
	digits, ok := strings.CutPrefix(b.Digest, digestPrefix)
	if !ok || len(digits) != 2*sha256.Size || strings.Trim(digits, "0123456789abcdef") != "" {
		return fmt.Errorf("invalid digest %.80q: it must be sha256: and 64 lower-case hexadecimal digits", b.Digest)
	}
	if b.Size < 0 || b.Size > maxSize {
		return fmt.Errorf("invalid size %d of %s: it must be from 0 to %d bytes", b.Size, b.Digest, maxSize)
	}
	return nil
}

// Content is data that the managers keep in their content stores instead of the Raft log. The data is the
// concatenation of the blobs.
type Content struct {
	// Stack owns the blobs. Stacks share no blobs, so knowing a digest gives no access to another stack's data.
	Stack string
	Blobs []Blob
}

// Size returns the total size of the blobs.
func (c Content) Size() (size int64) {
	for _, b := range c.Blobs {
		size += b.Size
	}
	return size
}

// ContentStatus describes the managers' content store to a client.
type ContentStatus struct {
	// Available is always true.
	Available bool
}

// MaxContentBlobs limits the blobs of one Content. The largest archive of project files has about 800.
const MaxContentBlobs = 1024

// blobListHeader is the first line of a blob list. An archive cannot begin with it, because it is a gzip stream.
const blobListHeader = "shoal blobs 1\n"

// EncodeBlobList returns the data for a secret with project files whose parts the client has uploaded.
func EncodeBlobList(blobs []Blob) []byte {
	data := []byte(blobListHeader)
	for _, b := range blobs {
		data = fmt.Appendf(data, "%s %d\n", b.Digest, b.Size)
	}
	return data
}

// IsBlobList reports whether data begins like a result of EncodeBlobList.
func IsBlobList(data []byte) bool { return bytes.HasPrefix(data, []byte(blobListHeader)) }

// DecodeBlobList parses and validates a result of EncodeBlobList.
func DecodeBlobList(data []byte) ([]Blob, error) {
	var blobs []Blob
	for line := range strings.Lines(strings.TrimPrefix(string(data), blobListHeader)) {
		if len(blobs) == MaxContentBlobs {
			return nil, fmt.Errorf("the list has more than %d blobs", MaxContentBlobs)
		}
		digest, sizeText, _ := strings.Cut(strings.TrimSuffix(line, "\n"), " ")
		size, err := strconv.ParseInt(sizeText, 10, 64)
		if err != nil {
			return nil, fmt.Errorf("invalid line %.100q: it must have a digest and a size", line)
		}
		b := Blob{Digest: digest, Size: size}
		if err := b.Validate(MaxProjectPart); err != nil {
			return nil, err
		}
		blobs = append(blobs, b)
	}
	if size := (Content{Blobs: blobs}).Size(); size == 0 || size > MaxPackedProjectBytes {
		return nil, fmt.Errorf("the blobs have %d bytes: they must have from 1 to %d", size, MaxPackedProjectBytes)
	}
	return blobs, nil
}
