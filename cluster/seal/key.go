package seal

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/rand"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"slices"
)

// KeySize is the size of every key: AES-256.
const KeySize = 32

// Overhead is the difference in length between sealed and plain data.
const Overhead = nonceSize + tagSize

const (
	nonceSize = 24
	tagSize   = 16
	gcmNonce  = 12
)

// Kinds of sealed data, so that one kind cannot replace another.
const (
	KindLog          = "raft log"
	KindEntry        = "raft entry" // of data format 1, as the next one
	KindValue        = "raft value"
	KindSnapshotHead = "snapshot head"
	KindSnapshot     = "snapshot"
	KindNodeKey      = "node key"
	KindGossipKeys   = "gossip keys"
	KindNodeState    = "node state"

	kindDataKey = "data key"
)

// Owner is the node that owns the data.
type Owner struct {
	ClusterID string
	NodeID    string
}

// Place is where sealed data belongs. It cannot be opened for another place.
type Place struct {
	Kind  string
	Index uint64 // of an entry, or of a piece of a file
	Name  string // of a value, or of the file
}

// Key seals the data of one node. It is safe for concurrent use.
//
// The cipher is XAES-256-GCM (C2SP): AES-256-GCM with a key derived for each
// message from the first half of a nonce of 24 random bytes. So random nonces are
// safe for any number of messages, and no counter is needed: a counter goes back
// when an older copy of the disk is restored, and a reused nonce reveals the
// plaintext.
type Key struct {
	id     string
	raw    [KeySize]byte
	owner  Owner
	block  cipher.Block
	subkey [aes.BlockSize]byte // K1 of CMAC
}

// ErrSealed means that data was not sealed with this key for this place, or was
// changed since.
var ErrSealed = errors.New("it was changed, or sealed with another key or for another place")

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

// Owner returns the node that owns the key.
func (k *Key) Owner() Owner { return k.owner }

// Seal encrypts and authenticates plain for a place.
func (k *Key) Seal(at Place, plain []byte) []byte {
	return k.AppendSeal(make([]byte, 0, len(plain)+Overhead), at, plain)
}

// AppendSeal appends what Seal returns to out.
func (k *Key) AppendSeal(out []byte, at Place, plain []byte) []byte {
	out = slices.Grow(out, len(plain)+Overhead)
	nonce := out[len(out) : len(out)+nonceSize]
	_, _ = rand.Read(nonce) // never fails
	return k.derive(nonce).Seal(out[:len(out)+nonceSize], nonce[gcmNonce:], plain, k.bind(at))
}

// Open decrypts what was sealed for a place, or returns ErrSealed.
func (k *Key) Open(at Place, sealed []byte) ([]byte, error) {
	if len(sealed) < Overhead {
		return nil, ErrSealed
	}
	plain, err := k.derive(sealed).Open(nil, sealed[gcmNonce:nonceSize], sealed[nonceSize:], k.bind(at))
	if err != nil {
		return nil, ErrSealed
	}
	return plain, nil
}

// bind returns the additional authenticated data of a message. Each part is
// preceded by its length, so that no two places have the same data.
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
		panic(err) // only for block sizes other than AES's
	}
	return aead
}

func newBlock(key []byte) cipher.Block {
	b, err := aes.NewCipher(key)
	if err != nil {
		panic(err) // only for key sizes other than AES's
	}
	return b
}
