package host

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/shoal-cluster/shoal/cluster/lib/atomicfile"
)

const (
	needrestartFile = "/etc/needrestart/conf.d/shoal.conf"
	needrestartRule = `# shoal's helper processes keep running the previous binary after an upgrade.
# Restarting the unit does not end them, and may cost the cluster its quorum.
push @{$nrconf{blacklist_rc}}, qr(^shoal\.service$);
`
)

// ExemptFromNeedrestart keeps needrestart from restarting the daemon after each run of apt. The daemon writes the rule
// itself, because every kind of upgrade starts it, while some replace only the binary.
func ExemptFromNeedrestart(ctx context.Context) error {
	return writeNeedrestartRule(needrestartFile, func() error { return checkUnit(ctx, runProgram) })
}

// writeNeedrestartRule does nothing without needrestart or outside the unit. It keeps a file that exists, which an
// administrator may have edited.
func writeNeedrestartRule(file string, checkUnit func() error) error {
	if _, err := os.Stat(filepath.Dir(file)); errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if _, err := os.Lstat(file); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	switch err := checkUnit(); {
	case errors.Is(err, errNoUnit):
		return nil
	case err != nil:
		return err
	}
	return atomicfile.Write(file, []byte(needrestartRule), 0o644)
}
