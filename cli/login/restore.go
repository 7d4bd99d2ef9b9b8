package login

import (
	"os"
	"path/filepath"
)

// restoreFile exists once a restore was sent to the login's cluster instead of this machine. The cluster is then no longer
// empty, but a command that is repeated to continue the restore must reach it, too.
const restoreFile = "restored"

// MarkRestored records that a restore is sent to the login's cluster.
func (l *Login) MarkRestored() error { return replaceFile(filepath.Join(l.Dir, restoreFile), nil) }

// WasRestored reports whether MarkRestored was called.
func (l *Login) WasRestored() bool {
	_, err := os.Stat(filepath.Join(l.Dir, restoreFile))
	return err == nil
}
