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
	"slices"
	"sync"

	"github.com/klauspost/compress/zstd"
	"github.com/restic/chunker"

	"github.com/shoal-cluster/shoal/cluster/lib/secret"
)

// workers returns the number of goroutines that compress or decompress data. The number is limited because
// the service that uses the volume also needs CPU time.
func workers() int { return min(runtime.GOMAXPROCS(0), 4) }

// chunkID is the keyed hash (HMAC) of a chunk's unencrypted data.
type chunkID [sha256.Size]byte

// label returns the associated data that is used to encrypt a chunk. The label never equals the name of a
// stored object.
func (id chunkID) label() string { return "chunk " + string(id[:]) }

// keys holds the keys and codecs that compress and encrypt data for the backup target, and that decrypt and
// decompress the data again.
type keys struct {
	polynomial chunker.Pol
	idKey      []byte
	dataKey    secret.Value // see Repository.DataKey
	aead       cipher.AEAD
	encoder    *zstd.Encoder
	decoder    *zstd.Decoder
}

func newKeys(s protected) (*keys, error) {
	derived, err := hkdf.Key(sha256.New, s.Master.Reveal(), nil, "shoal volume backup 1", 64)
	if err != nil {
		return nil, err
	}
	dataKey, err := hkdf.Key(sha256.New, s.Master.Reveal(), nil, "shoal data key 1", 32)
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
	k := &keys{s.Polynomial, derived[32:], secret.New(hex.EncodeToString(dataKey)), aead, encoder, decoder}
	return k, errors.Join(aeadErr, encoderErr, decoderErr)
}

func (k *keys) id(plain []byte) (id chunkID) {
	mac := hmac.New(sha256.New, k.idKey)
	mac.Write(plain)
	mac.Sum(id[:0])
	return id
}

// seal compresses and encrypts data. Decryption requires the same label, so that a backup target cannot swap
// objects or chunks without being detected.
func (k *keys) seal(label string, plain []byte) []byte { return k.sealInto(nil, label, plain) }

// sealInto is like seal, but overwrites buffer if that is large enough.
func (k *keys) sealInto(buffer []byte, label string, plain []byte) []byte {
	packed := k.encoder.EncodeAll(plain, slices.Grow(buffer[:0], k.encoder.MaxEncodedSize(len(plain))+k.aead.Overhead()))
	return k.aead.Seal(packed[:0], nil, packed, []byte(label))
}

func (k *keys) open(label string, sealed []byte) ([]byte, error) {
	packed, err := k.aead.Open(nil, nil, sealed, []byte(label))
	if err != nil {
		return nil, err
	}
	return k.decoder.DecodeAll(packed, nil)
}

// scratch holds buffers for single chunks. Without it, the garbage of a fast transfer would double the daemon's memory.
// They fit any sealed chunk, because a buffer that grows with each larger chunk leaves garbage of many times its size.
var scratch = sync.Pool{New: func() any { return new(make([]byte, 0, maxChunk+sealOverhead)) }}

// sealOverhead is more than compression and encryption can add to a chunk.
const sealOverhead = 8 << 10

// useChunk calls use with the data of a sealed chunk, which is valid only during the call. It returns isDamaged instead
// if that is not the chunk with the ID. The ID is a hash, so it also detects data that faulty memory corrupted before it was sealed.
func (k *keys) useChunk(id chunkID, sealed []byte, use func(chunkID, []byte) error) (isDamaged bool, err error) {
	packed, plain := scratch.Get().(*[]byte), scratch.Get().(*[]byte)
	defer scratch.Put(packed)
	defer scratch.Put(plain)
	if *packed, err = k.aead.Open((*packed)[:0], nil, sealed, []byte(id.label())); err == nil {
		*plain, err = k.decoder.DecodeAll(*packed, (*plain)[:0])
	}
	if isDamaged = err != nil || k.id(*plain) != id; isDamaged {
		return true, nil
	}
	return false, use(id, *plain)
}

// randomName returns size random bytes as a hex string. Hex names also work on case-insensitive backup targets.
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
