package content

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"hash"
	"io"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// verifier reads a blob, and checks its size and digest before it returns the last bytes. So a caller that stops reading
// at the blob's size also gets the error.
type verifier struct {
	from   io.Reader
	digest string
	left   int64
	hash   hash.Hash
}

func newVerifier(from io.Reader, blob api.Blob) *verifier {
	return &verifier{from: from, digest: blob.Digest, left: blob.Size, hash: sha256.New()}
}

func (v *verifier) Read(p []byte) (n int, err error) {
	if v.left > 0 {
		n, err = v.from.Read(p[:min(int64(len(p)), v.left)])
		v.hash.Write(p[:n])
		v.left -= int64(n)
	}
	switch {
	case v.left > 0 && errors.Is(err, io.EOF):
		return n, io.ErrUnexpectedEOF
	case v.left > 0:
		return n, err
	case "sha256:"+hex.EncodeToString(v.hash.Sum(nil)) != v.digest:
		return 0, ErrDamaged
	}
	return n, io.EOF
}
