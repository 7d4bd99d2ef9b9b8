package host

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"time"

	"github.com/shoal-cluster/shoal/cluster/lib/notify"
	"github.com/shoal-cluster/shoal/cluster/lib/release"
)

// lockTimeout is how long an installation waits for another package manager, such as unattended-upgrades.
const lockTimeout = 5 * time.Minute

// installedKind returns which package manager owns the binary.
func (run runner) installedKind(ctx context.Context, binary string) (release.Kind, error) {
	if owner, _ := run(ctx, "dpkg-query", "--search", binary); strings.HasPrefix(owner, "shoal:") {
		return release.Deb, nil
	}
	if owner, _ := run(ctx, "rpm", "--query", "--queryformat", "%{NAME}", "--file", binary); owner == "shoal" {
		return release.RPM, nil
	}
	return release.Archive, ctx.Err()
}

// isHeld reports whether the administrator has run "apt-mark hold shoal", which dpkg --install would override.
func (run runner) isHeld(ctx context.Context) bool {
	status, _ := run(ctx, "dpkg-query", "--show", "--showformat", "${Status}", "shoal")
	return strings.HasPrefix(status, "hold ")
}

// packageVersion returns the version that the package manager has recorded, or "" if that is unknown.
func (run runner) packageVersion(ctx context.Context, kind release.Kind) (version string) {
	if kind == release.Deb {
		version, _ = run(ctx, "dpkg-query", "--show", "--showformat", "${Version}", "shoal")
	} else {
		version, _ = run(ctx, "rpm", "--query", "--queryformat", "%{VERSION}", "shoal")
	}
	return version
}

// hasPackage reports whether the package of a version is completely installed.
func (run runner) hasPackage(ctx context.Context, kind release.Kind, version string) bool {
	if kind == release.Deb {
		if status, _ := run(ctx, "dpkg-query", "--show", "--showformat", "${db:Status-Status}", "shoal"); status != "installed" {
			return false
		}
	}
	return isVersion(run.packageVersion(ctx, kind), version)
}

func (run runner) installPackage(ctx context.Context, kind release.Kind, path string) (string, error) {
	command := []string{"dpkg", "--install", "--force-confold", path}
	if kind == release.RPM {
		command = []string{"rpm", "--upgrade", "--oldpackage", "--replacepkgs", "--replacefiles", path}
	}
	for deadline := time.Now().Add(lockTimeout); ; {
		// A package manager must not be killed halfway.
		output, err := run(context.WithoutCancel(ctx), command[0], command[1:]...)
		isLocked := err != nil && strings.Contains(err.Error(), " lock")
		if !isLocked || time.Now().After(deadline) || !notify.Sleep(ctx, 2*time.Second) {
			return output, err
		}
	}
}

// extractBinary writes the binary of an archive or a package to a file, if it is built for this architecture.
func extractBinary(ctx context.Context, kind release.Kind, packed, target string) error {
	platform, err := release.PlatformOf(runtime.GOOS, runtime.GOARCH)
	if err != nil {
		return err
	}
	if kind != release.RPM {
		return release.ExtractBinary(packed, target, platform)
	}
	archive := packed + ".tar.gz"
	defer os.Remove(archive)
	if err := convertRPM(ctx, packed, archive); err != nil {
		return fmt.Errorf("unpack the package with rpm2archive: %w", err)
	}
	return release.ExtractBinary(archive, target, platform)
}

func convertRPM(ctx context.Context, packed, archive string) error {
	in, err := os.Open(packed)
	if err != nil {
		return err
	}
	defer in.Close()
	out, err := os.Create(archive)
	if err != nil {
		return err
	}
	cmd := exec.CommandContext(ctx, "rpm2archive", "-")
	cmd.Stdin, cmd.Stdout = in, out
	return errors.Join(cmd.Run(), out.Close())
}

// isVersion reports whether a text has the number of a release, with or without build metadata.
func isVersion(text, number string) bool {
	version, err := release.ParseVersion(text)
	return err == nil && version.String() == number
}
