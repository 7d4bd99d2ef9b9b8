package stack

import (
	"crypto/sha256"
	"encoding/hex"
	"os"
	"path/filepath"
	"strings"
	"time"
)

// The cluster learns a stack's folder only when the first deployment begins, after its builds. Until "shoal up" has
// succeeded, an empty file in the user's cache therefore records that the folder has this stack, too.

// unfinishedUpTTL is how long a failed "shoal up" counts, so that a mistyped name is forgotten.
const unfinishedUpTTL = 24 * time.Hour

func unfinishedUpPrefix(folder string) (dir, prefix string, _ error) {
	cache, err := os.UserCacheDir()
	sum := sha256.Sum256([]byte(folder))
	return filepath.Join(cache, "shoal", "unfinished"), hex.EncodeToString(sum[:8]) + "-", err
}

// markUnfinished records that the folder is being deployed. It ignores errors, because the home directory of a CI job may
// be read-only.
func (c projectClaim) markUnfinished() (unmark func()) {
	dir, prefix, err := unfinishedUpPrefix(c.origin.Dir)
	if err != nil || filepath.Base(c.stack) != c.stack || os.MkdirAll(dir, 0o700) != nil {
		return func() {}
	}
	path := filepath.Join(dir, prefix+c.stack)
	_ = os.WriteFile(path, nil, 0o600) // The deployment does not need the file.
	return func() {
		_ = os.Remove(path) // A remaining file expires.
	}
}

// otherUnfinished returns a stack other than the given one whose deployment from the folder runs or has failed, or "".
func (c projectClaim) otherUnfinished(stack string, now time.Time) string {
	dir, prefix, err := unfinishedUpPrefix(c.origin.Dir)
	if err != nil {
		return ""
	}
	entries, _ := os.ReadDir(dir) // The directory is missing before the first deployment.
	for _, entry := range entries {
		name, isOwn := strings.CutPrefix(entry.Name(), prefix)
		if !isOwn || name == stack {
			continue
		}
		if info, err := entry.Info(); err == nil && now.Sub(info.ModTime()) < unfinishedUpTTL {
			return name
		}
	}
	return ""
}
