package release

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"io"
	"strings"
)

// The files that describe a release.
const (
	ChecksumFile  = "SHA256SUMS"
	SignatureFile = "SHA256SUMS.sig"
	ManifestFile  = "release.json"
)

// MaxFileSize limits archives, packages and the binary, so that a broken source cannot fill a disk.
const MaxFileSize = 1 << 30

// Manifest is the content of release.json.
type Manifest struct {
	Version string
	Commit  string `json:",omitempty"`
	// DataFormat is the highest format of a data directory that the release reads. It also reads all lower formats.
	DataFormat int
}

// Index has the unverified bytes of the files that describe a release. It is small, and can be sent to a node that
// verifies the release with its own key.
type Index struct {
	Checksums []byte
	Signature []byte `json:",omitempty"`
	Manifest  []byte
}

// Contents is a verified Index.
type Contents struct {
	Manifest
	// Files lists the archives and packages.
	Files []File
}

// File is an archive or a package.
type File struct {
	Name     string
	Platform Platform
	Kind     Kind
	SHA256   string // in hexadecimal
}

// Verify checks the signature and the manifest's checksum. With a nil key, it does not check the signature.
func (i Index) Verify(key *PublicKey) (Contents, error) {
	if key != nil {
		if err := key.verify(i.Checksums, i.Signature); err != nil {
			return Contents{}, err
		}
	}
	sums, err := parseChecksums(i.Checksums)
	if err != nil {
		return Contents{}, err
	}
	if sums[ManifestFile] == "" {
		return Contents{}, fmt.Errorf("%s does not list %s", ChecksumFile, ManifestFile)
	}
	if err := (File{Name: ManifestFile, SHA256: sums[ManifestFile]}).Copy(io.Discard, bytes.NewReader(i.Manifest)); err != nil {
		return Contents{}, err
	}
	manifest, err := parseManifest(i.Manifest)
	if err != nil {
		return Contents{}, fmt.Errorf("%s: %w", ManifestFile, err)
	}
	contents := Contents{Manifest: manifest}
	for _, platform := range Platforms() {
		for _, kind := range []Kind{Archive, Deb, RPM} {
			name := FileName(manifest.Version, platform, kind)
			if sum, ok := sums[name]; ok {
				contents.Files = append(contents.Files, File{Name: name, Platform: platform, Kind: kind, SHA256: sum})
			}
		}
	}
	return contents, nil
}

func parseManifest(text []byte) (Manifest, error) {
	var m Manifest
	if err := json.Unmarshal(text, &m); err != nil {
		return Manifest{}, err
	}
	// The version becomes part of file names, so only the plain form is accepted.
	if version, err := ParseVersion(m.Version); err != nil || version.String() != m.Version {
		return Manifest{}, fmt.Errorf("version %q is not a release number such as %s", m.Version, Number)
	}
	if m.DataFormat < 1 {
		return Manifest{}, fmt.Errorf("data format %d is invalid", m.DataFormat)
	}
	return m, nil
}

// parseChecksums returns the checksum for each file name.
func parseChecksums(text []byte) (map[string]string, error) {
	sums := map[string]string{}
	for i, line := range strings.Split(strings.TrimSuffix(string(text), "\n"), "\n") {
		sum, name, _ := strings.Cut(line, "  ")
		digest, err := hex.DecodeString(sum)
		if err != nil || len(digest) != sha256.Size || name == "" {
			return nil, fmt.Errorf("%s, line %d: expected a SHA-256 checksum and a file name", ChecksumFile, i+1)
		}
		if sums[name] != "" {
			return nil, fmt.Errorf("%s lists %q twice", ChecksumFile, name)
		}
		sums[name] = hex.EncodeToString(digest)
	}
	return sums, nil
}

// Find returns the file of the first of the kinds that the release has for the platform.
func (c Contents) Find(platform Platform, kinds ...Kind) (File, error) {
	var wanted, names []string
	for _, kind := range kinds {
		for _, f := range c.Files {
			if f.Platform == platform && f.Kind == kind {
				return f, nil
			}
		}
		wanted = append(wanted, string(kind))
	}
	for _, f := range c.Files {
		names = append(names, f.Name)
	}
	return File{}, fmt.Errorf("release %s has no %s file for the architecture %s; it has %s",
		c.Version, strings.Join(wanted, " or "), platform, cmp.Or(strings.Join(names, ", "), "no archives or packages"))
}

// Copy copies the file's content and verifies its checksum. After an error, the caller must discard what was written.
func (f File) Copy(to io.Writer, from io.Reader) error {
	hash := sha256.New()
	size, err := io.Copy(io.MultiWriter(to, hash), io.LimitReader(from, MaxFileSize+1))
	if err != nil {
		return fmt.Errorf("copy %s: %w", f.Name, err)
	}
	if size > MaxFileSize {
		return fmt.Errorf("%s is larger than %d bytes", f.Name, MaxFileSize)
	}
	if sum := hex.EncodeToString(hash.Sum(nil)); sum != f.SHA256 {
		return fmt.Errorf("%s is corrupt: its checksum is %s, but %s has %s", f.Name, sum, ChecksumFile, f.SHA256)
	}
	return nil
}
