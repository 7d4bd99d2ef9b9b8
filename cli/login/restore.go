package login

import (
	"os"
	"path/filepath"
	"time"
)

// restoreFile has the time until which restores go to the login's cluster instead of this machine. After the first restore,
// the cluster is no longer empty, but a command that is repeated to continue the restore must reach it, too.
const restoreFile = "restored"

const (
	unfinishedRestoreTTL = 7 * 24 * time.Hour
	// finishedRestoreTTL is how long a cluster answers a repeated command with the result of its restore.
	finishedRestoreTTL = time.Hour
)

// BeginRestore records that a restore is sent to the login's cluster.
func (l *Login) BeginRestore(now time.Time) error {
	return l.setRestoreExpiry(now.Add(unfinishedRestoreTTL))
}

// FinishRestore records that the restore has succeeded.
func (l *Login) FinishRestore(now time.Time) error {
	if !l.HasRecentRestore(now) {
		return nil
	}
	return l.setRestoreExpiry(now.Add(finishedRestoreTTL))
}

// HasRecentRestore reports whether a restore command may be the repetition of one that went to the login's cluster.
func (l *Login) HasRecentRestore(now time.Time) bool {
	text, err := os.ReadFile(filepath.Join(l.Dir, restoreFile))
	if err != nil {
		return false
	}
	expiry, err := time.Parse(time.RFC3339, string(text))
	return err == nil && now.Before(expiry)
}

func (l *Login) setRestoreExpiry(expiry time.Time) error {
	return replaceFile(filepath.Join(l.Dir, restoreFile), []byte(expiry.UTC().Format(time.RFC3339)))
}
