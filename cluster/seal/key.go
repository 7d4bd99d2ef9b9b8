package seal

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"slices"
	"strings"

	"github.com/containerd/errdefs"
)

// KeySize is the size of every key: AES-256.
const KeySize = 32

// Overhead is the number of bytes that encryption adds to the plaintext.
const Overhead = nonceSize + tagSize

const (
	nonceSize = 24
	tagSize   = 16
	gcmNonce  = 12
)

// These are the kinds of encrypted data. The kind is authenticated, so that data of one kind cannot be
// substituted for another kind.
const (
	KindLog          = "raft log"
	KindEntry        = "raft entry" // KindEntry and KindValue are only used by data format 1.
	KindValue        = "raft value"
	KindSnapshotHead = "snapshot head"
	KindSnapshot     = "snapshot"
	KindNodeKey      = "node key"
	KindGossipKeys   = "gossip keys"
	KindNodeState    = "node state"
	KindContent      = "content"

	kindDataKey = "data key"
)

// Owner is the node that owns the data.
type Owner struct {
	ClusterID string
	NodeID    string
}

// Place identifies where encrypted data is stored. Data that was encrypted for one place cannot be decrypted
// for another place.
type Place struct {
	Kind  string
	Index uint64 // index of a log entry, or of a chunk of a file
	Name  string // name of a stored value, or of the file
}

// Key encrypts the data of one node. It is safe for concurrent use.
//
// The cipher is XAES-256-GCM (C2SP): AES-256-GCM with a key that is derived for each message from the first
// half of a 24-byte random nonce. This makes random nonces safe for any number of messages, so no counter is
// needed. A counter would go backward when an older copy of the disk is restored, and a reused nonce reveals
// the plaintext.
type Key struct {
	id     string
	raw    [KeySize]byte
	owner  Owner
	block  cipher.Block
	subkey [aes.BlockSize]byte // subkey K1 of the CMAC algorithm
}

// ErrSealed means that decryption failed: the data was modified, or was encrypted with a different key or for
// a different Place.
var ErrSealed = errors.New("the data was modified, or was encrypted with a different key or for a different location")

// NewKey returns a random data key for a new manager.
func NewKey(owner Owner) *Key {
	var raw [KeySize]byte
	_, _ = rand.Read(raw[:]) // never fails
	return keyOf(raw, owner)
}

func keyOf(raw [KeySize]byte, owner Owner) *Key {
	k := &Key{raw: raw, owner: owner, block: newBlock(raw[:])}
	sum := sha256.Sum256(append([]byte("shoal data key "), raw[:]...))
	k.id = hex.EncodeToString(sum[:8])
	k.block.Encrypt(k.subkey[:], k.subkey[:])
	carry := byte(0)
	for i := len(k.subkey) - 1; i >= 0; i-- {
		next := k.subkey[i] >> 7
		k.subkey[i] = k.subkey[i]<<1 | carry
		carry = next
	}
	k.subkey[len(k.subkey)-1] ^= carry * 0x87
	return k
}

// ID returns an identifier of the key that reveals nothing about it.
func (k *Key) ID() string { return k.id }

// Fingerprint returns a keyed hash (HMAC) of a text. It cannot be computed without the key.
func (k *Key) Fingerprint(text string) string {
	// The key for the hash is derived, so that the data key itself is used only for AES.
	derived := sha256.Sum256(append([]byte("shoal fingerprint "), k.raw[:]...))
	mac := hmac.New(sha256.New, derived[:])
	mac.Write([]byte(text))
	return hex.EncodeToString(mac.Sum(nil))
}

// Owner returns the node that owns the key.
func (k *Key) Owner() Owner { return k.owner }

// Seal encrypts and authenticates plain, and binds the result to the given Place.
func (k *Key) Seal(at Place, plain []byte) []byte {
	return k.AppendSeal(make([]byte, 0, len(plain)+Overhead), at, plain)
}

// AppendSeal is like Seal, but appends the encrypted data to out.
func (k *Key) AppendSeal(out []byte, at Place, plain []byte) []byte {
	out = slices.Grow(out, len(plain)+Overhead)
	nonce := out[len(out) : len(out)+nonceSize]
	_, _ = rand.Read(nonce) // never fails
	return k.derive(nonce).Seal(out[:len(out)+nonceSize], nonce[gcmNonce:], plain, k.bind(at))
}

// Open decrypts data that was encrypted for the given Place. It returns ErrSealed if decryption fails.
func (k *Key) Open(at Place, sealed []byte) ([]byte, error) { return k.AppendOpen(nil, at, sealed) }

// AppendOpen is like Open, but appends the decrypted data to out, which must not overlap sealed.
func (k *Key) AppendOpen(out []byte, at Place, sealed []byte) ([]byte, error) {
	if len(sealed) < Overhead {
		return nil, ErrSealed
	}
	plain, err := k.derive(sealed).Open(out, sealed[gcmNonce:nonceSize], sealed[nonceSize:], k.bind(at))
	if err != nil {
		return nil, ErrSealed
	}
	return plain, nil
}

// bind returns the additional authenticated data (AAD) for a message. Each part is prefixed with its length,
// so that different Place values never produce the same AAD.
func (k *Key) bind(at Place) []byte {
	var b []byte
	for _, part := range []string{at.Kind, k.owner.ClusterID, k.owner.NodeID, at.Name} {
		b = binary.BigEndian.AppendUint32(b, uint32(len(part)))
		b = append(b, part...)
	}
	return binary.BigEndian.AppendUint64(b, at.Index)
}

// derive returns the cipher for one message, with a key derived from the first half
// of the nonce: two blocks of CMAC in counter mode (SP 800-108).
func (k *Key) derive(nonce []byte) cipher.AEAD {
	var derived [KeySize]byte
	for i := range 2 {
		b := derived[i*aes.BlockSize:][:aes.BlockSize]
		b[1], b[2] = byte(i+1), 'X'
		copy(b[4:], nonce[:gcmNonce])
		for j := range b {
			b[j] ^= k.subkey[j]
		}
		k.block.Encrypt(b, b)
	}
	aead, err := cipher.NewGCM(newBlock(derived[:]))
	if err != nil {
		panic(err) // NewGCM only fails for block sizes other than the AES block size.
	}
	return aead
}

func newBlock(key []byte) cipher.Block {
	b, err := aes.NewCipher(key)
	if err != nil {
		panic(err) // NewCipher only fails for invalid AES key sizes.
	}
	return b
}

// unlockPrefix is the prefix of an unlock key in text form. Docker Swarm uses the same prefix.
const unlockPrefix = "SWMKEY-1-"

// UnlockKey encrypts the data keys of all managers. Operators store it in its text form.
type UnlockKey [KeySize]byte

// NewUnlockKey returns a random unlock key.
func NewUnlockKey() UnlockKey {
	var k UnlockKey
	_, _ = rand.Read(k[:]) // never fails
	return k
}

// String returns SWMKEY-1- and the key in base64.
func (k UnlockKey) String() string {
	return unlockPrefix + base64.RawStdEncoding.EncodeToString(k[:])
}

// ParseUnlockKey parses an unlock key in the format that String returns. The error never contains the input,
// because the input may be a secret.
func ParseUnlockKey(text string) (UnlockKey, error) {
	var k UnlockKey
	body, ok := strings.CutPrefix(text, unlockPrefix)
	raw, err := base64.RawStdEncoding.Strict().DecodeString(body)
	// Check the length of the text too: the decoder skips line breaks.
	if !ok || err != nil || len(raw) != KeySize || len(body) != base64.RawStdEncoding.EncodedLen(KeySize) {
		return UnlockKey{}, errdefs.ErrInvalidArgument.WithMessage(
			"invalid unlock key: invalid key provided: it must begin with " + unlockPrefix + " and be complete",
		)
	}
	copy(k[:], raw)
	return k, nil
}
