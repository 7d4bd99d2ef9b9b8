package gossip

import (
	"bytes"
	"crypto/aes"
	"crypto/cipher"
	"crypto/hkdf"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"sync/atomic"

	"github.com/containerd/errdefs"
)

// Key is one of the cluster's gossip keys: 32 secret bytes.
type Key = []byte

// KeySize is the length of a Key.
const KeySize = 32

// An encrypted gossip packet has this layout:
//
//	format, key ID (4), nonce (12), AES-256-GCM of (kind, length of sender, sender, body)
//
// The key ID selects the right key among several, and lets the receiver drop packets from outside the cluster
// without any cryptographic work. Both the key ID and the encryption key are derived from the secret gossip
// key and the cluster's ID.
const (
	format     = 1
	keyIDSize  = 4
	nonceSize  = 12
	tagSize    = 16
	headSize   = 1 + keyIDSize + nonceSize
	maxSender  = 64
	maxPacket  = 1400 // This size fits the MTU of every relevant network path, including tunnels.
	sealedCost = headSize + tagSize + 2
)

// kind is the type of a packet's body.
type kind byte

const (
	kindMember  kind = iota // a memberlist packet
	kindPing                // requests an answer from one address or from all hosts on the network segment
	kindPong                // the answer to a ping
	kindSuspect             // names a node that the sender finds unreachable, and asks the receiver to probe it
	kindProbe               // names a node that the receiver should probe, because it did not answer the sender
	kindAgree               // names a node that the sender also finds unreachable, to confirm the receiver's report
)

// keyring holds the keys that encrypt and decrypt gossip packets. The set method replaces the keys
// atomically, so every packet is processed with a complete set of keys.
type keyring struct {
	cluster string
	keys    atomic.Pointer[[]sealer] // The first key encrypts, and all keys can decrypt.
}

type sealer struct {
	id   [keyIDSize]byte
	aead cipher.AEAD
}

func (r *keyring) set(keys []Key) error {
	if len(keys) == 0 {
		return fmt.Errorf("set gossip keys: no keys were given: %w", errdefs.ErrInvalidArgument)
	}
	ring := make([]sealer, len(keys))
	for i, key := range keys {
		if len(key) != KeySize {
			return fmt.Errorf("set gossip keys: key %d has %d bytes instead of %d: %w", i+1, len(key), KeySize, errdefs.ErrInvalidArgument)
		}
		derived, err := hkdf.Key(sha256.New, key, nil, "shoal gossip "+r.cluster, keyIDSize+KeySize)
		if err != nil {
			return fmt.Errorf("derive gossip key %d: %w", i+1, err)
		}
		block, err := aes.NewCipher(derived[keyIDSize:])
		if err != nil {
			return fmt.Errorf("set gossip key %d: %w", i+1, err)
		}
		aead, err := cipher.NewGCM(block)
		if err != nil {
			return fmt.Errorf("set gossip key %d: %w", i+1, err)
		}
		ring[i] = sealer{[keyIDSize]byte(derived[:keyIDSize]), aead}
	}
	r.keys.Store(&ring)
	return nil
}

var errOversize = errors.New("gossip packet is too large")

// seal builds an encrypted gossip packet that is ready to be sent.
func (r *keyring) seal(k kind, sender string, body []byte) ([]byte, error) {
	ring := r.keys.Load()
	if ring == nil {
		return nil, fmt.Errorf("encrypt gossip packet: no gossip keys are available yet: %w", errdefs.ErrUnavailable)
	}
	size := sealedCost + len(sender) + len(body)
	if size > maxPacket {
		return nil, fmt.Errorf("%w: %d bytes", errOversize, size)
	}
	key := &(*ring)[0]
	packet := make([]byte, headSize, size)
	packet[0] = format
	copy(packet[1:], key.id[:])
	nonce := packet[1+keyIDSize : headSize]
	_, _ = rand.Read(nonce) // crypto/rand.Read never returns an error.
	plain := make([]byte, 0, 2+len(sender)+len(body))
	plain = append(plain, byte(k), byte(len(sender)))
	plain = append(plain, sender...)
	plain = append(plain, body...)
	return key.aead.Seal(packet, nonce, plain, packet[:1+keyIDSize]), nil
}

// open decrypts a packet that seal built. For a packet from outside the cluster it returns false instead of
// an error, because such errors could flood the log.
func (r *keyring) open(packet []byte) (k kind, sender string, body []byte, ok bool) {
	if len(packet) < sealedCost || len(packet) > maxPacket || packet[0] != format {
		return 0, "", nil, false
	}
	ring := r.keys.Load()
	if ring == nil {
		return 0, "", nil, false
	}
	for i := range *ring {
		key := &(*ring)[i]
		if !bytes.Equal(key.id[:], packet[1:1+keyIDSize]) {
			continue
		}
		plain, err := key.aead.Open(nil, packet[1+keyIDSize:headSize], packet[headSize:], packet[:1+keyIDSize])
		if err != nil {
			continue
		}
		n := int(plain[1])
		if n == 0 || n > maxSender || len(plain) < 2+n {
			return 0, "", nil, false
		}
		return kind(plain[0]), string(plain[2 : 2+n]), plain[2+n:], true
	}
	return 0, "", nil, false
}
