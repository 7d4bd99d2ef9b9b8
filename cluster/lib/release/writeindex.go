package release

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"path/filepath"
)

// WriteIndex turns a directory of archives and packages into a release: it writes the manifest, the checksums of all
// files, and their signature. With a nil key, the release is unsigned.
func WriteIndex(dir string, manifest Manifest, key *ecdsa.PrivateKey) error {
	text, err := json.MarshalIndent(manifest, "", "  ")
	if err != nil {
		return err
	}
	if err := os.WriteFile(filepath.Join(dir, ManifestFile), append(text, '\n'), 0o644); err != nil {
		return err
	}
	entries, err := os.ReadDir(dir)
	if err != nil {
		return err
	}
	var checksums []byte
	for _, entry := range entries {
		if entry.Name() == ChecksumFile || entry.Name() == SignatureFile {
			continue
		}
		sum, err := Checksum(filepath.Join(dir, entry.Name()))
		if err != nil {
			return err
		}
		checksums = fmt.Appendf(checksums, "%s  %s\n", sum, entry.Name())
	}
	if err := os.WriteFile(filepath.Join(dir, ChecksumFile), checksums, 0o644); err != nil {
		return err
	}
	if key == nil {
		return os.RemoveAll(filepath.Join(dir, SignatureFile))
	}
	// Without a source of randomness, the signature is deterministic (RFC 6979), which keeps releases reproducible.
	digest := sha256.Sum256(checksums)
	signature, err := key.Sign(nil, digest[:], crypto.SHA256)
	if err != nil {
		return fmt.Errorf("sign %s: %w", ChecksumFile, err)
	}
	return os.WriteFile(filepath.Join(dir, SignatureFile), signature, 0o644)
}

// Checksum returns the SHA-256 checksum of a file, in hexadecimal.
func Checksum(path string) (string, error) {
	file, err := os.Open(path)
	if err != nil {
		return "", err
	}
	defer file.Close()
	hash := sha256.New()
	if _, err := io.Copy(hash, file); err != nil {
		return "", err
	}
	return fmt.Sprintf("%x", hash.Sum(nil)), nil
}
