package testbed

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

// DebianMirror returns the URL from which this machine's apt gets Debian's packages.
func DebianMirror(ctx context.Context) (string, error) {
	out, err := exec.CommandContext(ctx, "apt-get", "indextargets", "--format", "$(REPO_URI)", "Label: Debian").Output()
	if err != nil {
		return "", fmt.Errorf("ask apt for Debian's mirror: %w", err)
	}
	mirrors := strings.Fields(string(out))
	if len(mirrors) == 0 {
		return "", errors.New("apt has no package lists of a Debian mirror: use a Debian machine, and run `apt-get update`")
	}
	return mirrors[0], nil
}

// unpackRelease is like unpack, but takes the packages from the Debian release with this code name. A configuration of
// its own keeps that release out of this machine's apt.
func unpackRelease(ctx context.Context, release, finish string, packages []string) (_ Debian, err error) {
	mirror, err := DebianMirror(ctx)
	if err != nil {
		return Debian{}, err
	}
	dir, err := os.MkdirTemp("", "apt")
	if err != nil {
		return Debian{}, err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	sources := fmt.Sprintf("deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] %s %s main\n", mirror, release)
	config := fmt.Sprintf(`Dir::Etc::SourceList "%[1]s/sources.list";
Dir::Etc::SourceParts "-";
Dir::State::Lists "%[1]s/lists";
Dir::Cache "%[1]s";
APT::Sandbox::User "root";
`, dir)
	err = errors.Join(
		os.MkdirAll(filepath.Join(dir, "lists", "partial"), 0o755),
		os.WriteFile(filepath.Join(dir, "sources.list"), []byte(sources), 0o644),
		os.WriteFile(filepath.Join(dir, "apt.conf"), []byte(config), 0o644),
	)
	if err != nil {
		return Debian{}, err
	}
	// The script is a part of the cache's key, so the comment gives each release a directory of its own.
	return unpack(ctx, "# "+release+"\n"+finish, packages, "APT_CONFIG="+filepath.Join(dir, "apt.conf"))
}
