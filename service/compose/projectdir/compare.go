package projectdir

import (
	"os"
	"slices"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// Use says what an archive is needed for, which decides the differences that count.
type Use int

const (
	// ForWriting is a deployment in which a service mounts the path with write access.
	ForWriting Use = iota
	// ForReading is a deployment in which all mounts of the path are read-only.
	ForReading
	// ForOneOff is a command that uses the deployed files, and only looks for edits.
	ForOneOff
)

// Change says in what an archive differs from the deployed one. The zero value means that the deployed archive can stay.
type Change struct{ Content, Owner, Mode bool }

// String names the change for a plan.
func (c Change) String() string {
	switch {
	case c.Content:
		return "content changed"
	case c.Owner && c.Mode:
		return "owner and mode changed"
	case c.Owner:
		return "owner changed"
	case c.Mode:
		return "mode changed"
	}
	return ""
}

// Compare compares the archive with the answer of endpoint.MatchContent. Every checkout of a commit has its own owner and
// umask, so these count only where a container can depend on them.
func (a *Archive) Compare(deployed api.ProjectArchive, use Use) (c Change) {
	if slices.Equal(deployed.Blobs, a.Blobs) {
		return c
	}
	local, had := a.Entries, deployed.Entries
	if use == ForOneOff { // Git does not store directories.
		isDir := func(e api.ProjectEntry) bool { return e.IsDir }
		local, had = slices.DeleteFunc(slices.Clone(local), isDir), slices.DeleteFunc(slices.Clone(had), isDir)
	}
	if len(deployed.Blobs) == 0 || !slices.EqualFunc(local, had, haveSameName) {
		return Change{Content: true}
	}
	checkoutOwner := a.packer.dir.owner()
	for i, e := range local {
		changedBits := e.Mode ^ had[i].Mode
		usable := int64(0o7)
		switch use {
		case ForOneOff:
			usable = 0
			changedBits &= 0o100
		case ForReading:
			usable = 0o5
			// A read-only mount ignores added write permissions. Removed ones count: some programs refuse a file that others may write.
			changedBits &^= e.Mode & 0o222
		case ForWriting:
		}
		// The user and the group count if their rights differ from those of others. A user who does not own the checkout
		// was set on purpose, as for a program that requires files of root.
		needsUser := (e.Mode>>6^e.Mode)&usable != 0 || e.UID != checkoutOwner
		needsGroup := (e.Mode>>3^e.Mode)&usable != 0
		c.Owner = c.Owner || needsUser && e.UID != had[i].UID || needsGroup && e.GID != had[i].GID
		c.Mode = c.Mode || changedBits != 0
	}
	return c
}

// haveSameName compares a local entry with one from the leader. JSON has replaced the bytes of its name that are not UTF-8.
func haveSameName(local, deployed api.ProjectEntry) bool {
	return string([]rune(local.Name)) == string([]rune(deployed.Name))
}

// owner returns the user to whom an archive gives the files that a checkout has created.
func (d Dir) owner() int {
	if info, err := os.Stat(d.Path); err == nil && !d.Checkout {
		if uid, _, isKnown := OwnerOf(info); isKnown {
			return uid
		}
	}
	return usualOwner
}
