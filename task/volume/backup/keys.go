package backup

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/hkdf"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"runtime"

	"github.com/klauspost/compress/zstd"
	"github.com/restic/chunker"
)

// workers returns how many goroutines compress or decompress. The service needs processors, too.
func workers() int { return min(runtime.GOMAXPROCS(0), 4) }

// chunkID is the keyed hash of a chunk's plain data.
type chunkID [sha256.Size]byte

// label returns what a chunk is sealed with. No object has such a name.
func (id chunkID) label() string { return "chunk " + string(id[:]) }

// keys turn plain data into what the target stores, and back.
type keys struct {
	polynomial chunker.Pol
	idKey      []byte
	aead       cipher.AEAD
	encoder    *zstd.Encoder
	decoder    *zstd.Decoder
}

func newKeys(s protected) (*keys, error) {
	derived, err := hkdf.Key(sha256.New, s.Master.Reveal(), nil, "shoal volume backup 1", 64)
	if err != nil {
		return nil, err
	}
	block, err := aes.NewCipher(derived[:32])
	if err != nil {
		return nil, err
	}
	aead, aeadErr := cipher.NewGCMWithRandomNonce(block)
	encoder, encoderErr := zstd.NewWriter(nil, zstd.WithEncoderConcurrency(workers()), zstd.WithWindowSize(1<<20), zstd.WithEncoderCRC(false))
	decoder, decoderErr := zstd.NewReader(nil, zstd.WithDecoderConcurrency(workers()))
	return &keys{s.Polynomial, derived[32:], aead, encoder, decoder}, errors.Join(aeadErr, encoderErr, decoderErr)
}

func (k *keys) id(plain []byte) (id chunkID) {
	mac := hmac.New(sha256.New, k.idKey)
	mac.Write(plain)
	mac.Sum(id[:0])
	return id
}

// seal compresses and encrypts data. Only the same label opens it, so that a target cannot
// swap objects or chunks.
func (k *keys) seal(label string, plain []byte) []byte {
	packed := k.encoder.EncodeAll(plain, make([]byte, 0, k.encoder.MaxEncodedSize(len(plain))+k.aead.Overhead()))
	return k.aead.Seal(packed[:0], nil, packed, []byte(label))
}

func (k *keys) open(label string, sealed []byte) ([]byte, error) {
	packed, err := k.aead.Open(nil, nil, sealed, []byte(label))
	if err != nil {
		return nil, err
	}
	return k.decoder.DecodeAll(packed, nil)
}

// randomName returns size random bytes in hex, which also suits targets that ignore case.
func randomName(size int) string {
	b := make([]byte, size)
	rand.Read(b)
	return hex.EncodeToString(b)
}

// isName reports whether randomName(size) could have returned name.
func isName(name string, size int) bool {
	b, err := hex.DecodeString(name)
	return err == nil && len(b) == size
}
