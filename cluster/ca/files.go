package ca

import (
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/containerd/errdefs"

	"shoal/cluster/seal"
	"shoal/internal/atomicfile"
	"shoal/internal/secret"
)

// The files in a node's tls directory.
const (
	caFile   = "ca.crt"
	certFile = "node.crt"
	keyFile  = "node.key"

	// nextKeyFile has the key of a renewed certificate until that certificate is in
	// place. See Save.
	nextKeyFile = "node.key.next"
)

// Save writes a bundle so that a crash at any time leaves a usable pair: it writes
// the new key under a temporary name, replaces the certificate, and then renames
// the key. Load finishes an interrupted Save.
//
// The key is sealed with the node's data key. A worker has none (nil), because
// there would be no one to unlock it.
func Save(dir string, b Bundle, key *seal.Key) error {
	if _, err := parseBundle(b); err != nil {
		return fmt.Errorf("save key material in %s: %w", dir, err)
	}
	if key != nil {
		b.KeyPEM = secret.NewBytes(pem.EncodeToMemory(&pem.Block{Type: sealedKeyBlock, Bytes: key.Seal(keyPlace, b.KeyPEM.Reveal())}))
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return fmt.Errorf("make tls directory: %w", err)
	}
	for _, f := range []struct {
		name string
		data []byte
	}{{caFile, b.CAPEM}, {nextKeyFile, b.KeyPEM.Reveal()}, {certFile, b.CertPEM}} {
		if err := atomicfile.Write(filepath.Join(dir, f.name), f.data, 0o600); err != nil {
			return fmt.Errorf("save %s: %w", f.name, err)
		}
	}
	return adoptNextKey(dir)
}

// sealedKeyBlock is the PEM type of a sealed node key.
const sealedKeyBlock = "SHOAL SEALED PRIVATE KEY"

// keyPlace is the same for both key files, because the next key is renamed without
// sealing it again.
var keyPlace = seal.Place{Kind: seal.KindNodeKey}

// ErrKeySealed means that loading a node's key needs the data key.
var ErrKeySealed = errdefs.ErrFailedPrecondition.WithMessage("the node key is sealed")

// openKey returns the PEM of a key file, unsealed if necessary.
func openKey(data []byte, key *seal.Key) ([]byte, error) {
	block, _ := pem.Decode(data)
	if block == nil || block.Type != sealedKeyBlock {
		return data, nil
	}
	if key == nil {
		return nil, ErrKeySealed
	}
	plain, err := key.Open(keyPlace, block.Bytes)
	if err != nil {
		return nil, fmt.Errorf("open the node key: %w", err)
	}
	return plain, nil
}

func adoptNextKey(dir string) error {
	if err := os.Rename(filepath.Join(dir, nextKeyFile), filepath.Join(dir, keyFile)); err != nil {
		return fmt.Errorf("put the new node key in place: %w", err)
	}
	return atomicfile.SyncDir(dir)
}

// Load reads what Save wrote. If files are missing, the error is
// errdefs.ErrNotFound: the node has not joined a cluster. If the key is sealed and
// the data key is nil, the error is ErrKeySealed. Other errors name the directory
// and the remedy.
func Load(dir string, key *seal.Key) (*Credentials, error) {
	var b Bundle
	for _, f := range []struct {
		name string
		data *[]byte
	}{{caFile, &b.CAPEM}, {certFile, &b.CertPEM}} {
		data, err := os.ReadFile(filepath.Join(dir, f.name))
		if errors.Is(err, fs.ErrNotExist) {
			return nil, fmt.Errorf("no %s in %s: %w", f.name, dir, errdefs.ErrNotFound)
		}
		if err != nil {
			return nil, fmt.Errorf("load key material: %w", err)
		}
		*f.data = data
	}

	// If a crash came between the two renames, the certificate's key is still in
	// nextKeyFile.
	var firstErr error
	for _, name := range []string{keyFile, nextKeyFile} {
		data, err := os.ReadFile(filepath.Join(dir, name))
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err != nil {
			return nil, fmt.Errorf("load key material: %w", err)
		}
		keyPEM, err := openKey(data, key)
		b.KeyPEM = secret.NewBytes(keyPEM)
		if err != nil {
			firstErr = errors.Join(firstErr, err)
			continue
		}
		creds, err := NewCredentials(b)
		if err != nil {
			firstErr = errors.Join(firstErr, err)
			continue
		}
		if name == nextKeyFile {
			if err := adoptNextKey(dir); err != nil {
				return nil, err
			}
		}
		return creds, nil
	}
	if firstErr == nil {
		return nil, fmt.Errorf("no %s in %s: %w", keyFile, dir, errdefs.ErrNotFound)
	}
	if errors.Is(firstErr, ErrKeySealed) {
		return nil, firstErr
	}
	return nil, fmt.Errorf("key material in %s is damaged (%w); move the data directory away and join again, or restore a backup (shoal backup restore)", dir, firstErr)
}

// ReadIdentity returns the identity in a directory's certificate, which is never
// sealed.
func ReadIdentity(dir string) (Identity, error) {
	data, err := os.ReadFile(filepath.Join(dir, certFile))
	if errors.Is(err, fs.ErrNotExist) {
		return Identity{}, fmt.Errorf("no %s in %s: %w", certFile, dir, errdefs.ErrNotFound)
	}
	if err != nil {
		return Identity{}, fmt.Errorf("load key material: %w", err)
	}
	chain, err := ParseCertificates(data)
	var id Identity
	if err == nil {
		id, err = CertificateIdentity(chain[0])
	}
	if err != nil {
		return Identity{}, fmt.Errorf("key material in %s is damaged (%w); move the data directory away and join again, or restore a backup (shoal backup restore)", dir, err)
	}
	return id, nil
}
