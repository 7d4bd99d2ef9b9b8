package ca

import (
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/containerd/errdefs"

	"github.com/shoal-cluster/shoal/cluster/lib/atomicfile"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/cluster/seal"
)

// The files in a node's tls directory.
const (
	caFile   = "ca.crt"
	certFile = "node.crt"
	keyFile  = "node.key"

	// nextKeyFile holds the private key of a renewed certificate until that certificate has been written. See Save.
	nextKeyFile = "node.key.next"
)

// Save writes a certificate bundle so that a crash at any point leaves a matching key and certificate. It
// writes the new key under a temporary name, replaces the certificate, and then renames the key. Load
// completes an interrupted Save.
//
// The private key is encrypted with the node's data key. On a worker the data key is nil, because no operator
// would be there to unlock a worker.
func Save(dir string, b Bundle, key *seal.Key) error {
	if _, err := parseBundle(b); err != nil {
		return fmt.Errorf("save the node's certificates and key in %s: %w", dir, err)
	}
	if key != nil {
		b.KeyPEM = secret.NewBytes(pem.EncodeToMemory(&pem.Block{Type: sealedKeyBlock, Bytes: key.Seal(keyPlace, b.KeyPEM.Reveal())}))
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return fmt.Errorf("create the tls directory: %w", err)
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

// sealedKeyBlock is the PEM block type of an encrypted node key.
const sealedKeyBlock = "SHOAL SEALED PRIVATE KEY"

// keyPlace is the encryption context of the node key. Both key files use the same context, because the new
// key file is renamed without being encrypted again.
var keyPlace = seal.Place{Kind: seal.KindNodeKey}

// ErrKeySealed means that the node's private key is encrypted and cannot be loaded without the data key.
var ErrKeySealed = errdefs.ErrFailedPrecondition.WithMessage("the node's private key is encrypted and cannot be read without the data key")

// openKey returns the PEM content of a key file, decrypting it if necessary.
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
		return nil, fmt.Errorf("decrypt the node key: %w", err)
	}
	return plain, nil
}

func adoptNextKey(dir string) error {
	if err := os.Rename(filepath.Join(dir, nextKeyFile), filepath.Join(dir, keyFile)); err != nil {
		return fmt.Errorf("rename the new node key file: %w", err)
	}
	return atomicfile.SyncDir(dir)
}

// Load reads the certificates and key that Save wrote. If files are missing, which means that the node has
// not joined a cluster, the error is errdefs.ErrNotFound. If the private key is encrypted and the data key is
// nil, the error is ErrKeySealed. Other errors name the directory and say how to recover.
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
			return nil, fmt.Errorf("load the node's certificates and key: %w", err)
		}
		*f.data = data
	}

	// If Save crashed after replacing the certificate but before renaming the key, the certificate's key is
	// still in nextKeyFile.
	var firstErr error
	for _, name := range []string{keyFile, nextKeyFile} {
		data, err := os.ReadFile(filepath.Join(dir, name))
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err != nil {
			return nil, fmt.Errorf("load the node's certificates and key: %w", err)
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
	return nil, fmt.Errorf("the certificate or key material in %s is damaged (%w); "+
		"move the data directory away and join again, or restore a backup (shoal backup restore): %w", dir, firstErr, errdefs.ErrDataLoss)
}

// ReadIdentity returns the node identity from the certificate in a directory. The certificate is never
// encrypted, so no data key is needed.
func ReadIdentity(dir string) (Identity, error) {
	data, err := os.ReadFile(filepath.Join(dir, certFile))
	if errors.Is(err, fs.ErrNotExist) {
		return Identity{}, fmt.Errorf("no %s in %s: %w", certFile, dir, errdefs.ErrNotFound)
	}
	if err != nil {
		return Identity{}, fmt.Errorf("load the node's certificate: %w", err)
	}
	chain, err := ParseCertificates(data)
	var id Identity
	if err == nil {
		id, err = CertificateIdentity(chain[0])
	}
	if err != nil {
		return Identity{}, fmt.Errorf("the certificate or key material in %s is damaged (%w); "+
			"move the data directory away and join again, or restore a backup (shoal backup restore): %w", dir, err, errdefs.ErrDataLoss)
	}
	return id, nil
}
