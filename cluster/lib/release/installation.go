package release

import (
	"fmt"
	"os"
	"path/filepath"
)

// Installation has the arguments of "shoal system install", with which the binary of a release installs itself on a
// host. Scripts and clients of other versions run that command, so its arguments must not change.
type Installation struct {
	// Source is a .deb, an .rpm, or a directory into which the archive was unpacked.
	Source string
	// Prefix is the directory above bin/shoal.
	Prefix string
	// Start installs all files even if the binary is in place, and starts the daemon even if its unit is disabled.
	Start bool
	// Version is the version of the binary that installs itself.
	Version string
}

// Check returns the kind of the source, or an error if the arguments are invalid.
func (i Installation) Check() (Kind, error) {
	if !IsInstallPrefix(i.Prefix) {
		return "", fmt.Errorf("--prefix %q: must be /usr or /usr/local, because systemd finds no unit elsewhere", i.Prefix)
	}
	info, err := os.Stat(i.Source)
	if err != nil {
		return "", err
	}
	if info.IsDir() {
		if _, err := os.Stat(filepath.Join(i.Source, BinaryPath)); err != nil {
			return "", fmt.Errorf("%s is not an unpacked archive of shoal: %w", i.Source, err)
		}
		return Archive, nil
	}
	kind := map[string]Kind{".deb": Deb, ".rpm": RPM}[filepath.Ext(i.Source)]
	if kind == "" {
		return "", fmt.Errorf("%s is not a .deb, an .rpm or a directory: unpack an archive first", i.Source)
	}
	if i.Prefix != "/usr" {
		return "", fmt.Errorf("--prefix %s: packages are installed in /usr", i.Prefix)
	}
	return kind, nil
}

// IsInstallPrefix reports whether the daemon can be installed below a directory.
func IsInstallPrefix(dir string) bool { return dir == "/usr" || dir == "/usr/local" }
