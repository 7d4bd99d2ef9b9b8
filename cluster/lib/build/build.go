// Package build returns the version and commit that this program was built from.
package build

import (
	"runtime/debug"
	"time"

	"golang.org/x/mod/module"
)

// Info describes the build of this program. Values that are uncertain stay empty, because a wrong commit is
// worse than no commit.
type Info struct {
	Version string
	Commit  string // the abbreviated commit hash
	Time    string // the commit time in RFC 3339 format, used instead of the build time so that builds are reproducible
}

// Of returns the build information that the linker set. Missing values are filled in from the information
// that the go command embedded.
func Of(version, commit, builtAt string) Info {
	noted, _ := debug.ReadBuildInfo()
	return Info{version, commit, builtAt}.with(noted)
}

// with fills in the version control information that the go command embedded. There is no such information in
// a build with -buildvcs=false, outside of a repository, or of a downloaded module whose version is a tag.
func (i Info) with(noted *debug.BuildInfo) Info {
	if i.Commit != "" || noted == nil {
		return i
	}
	// Only a downloaded module, as in "go install MODULE@BRANCH", has a checksum. Its pseudo-version names the commit.
	if downloaded := noted.Main; downloaded.Sum != "" {
		commit, commitErr := module.PseudoVersionRev(downloaded.Version)
		committedAt, timeErr := module.PseudoVersionTime(downloaded.Version)
		if commitErr == nil && timeErr == nil {
			i.Commit, i.Time = short(commit), committedAt.Format(time.RFC3339)
		}
		return i
	}
	said := map[string]string{}
	for _, s := range noted.Settings {
		said[s.Key] = s.Value
	}
	// Use the commit only if the working tree was unmodified, because a modified tree differs from the
	// commit. A source archive that was unpacked inside another repository also counts as modified.
	if said["vcs.modified"] == "false" {
		i.Commit, i.Time = short(said["vcs.revision"]), said["vcs.time"]
	}
	return i
}

// short abbreviates a commit hash to 7 characters, as Docker does.
func short(commit string) string { return commit[:min(len(commit), 7)] }
