package builder

import (
	"cmp"
	"slices"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// CacheRecord is an entry of the engine's build cache: a layer, a cache mount or a copy of a build context.
type CacheRecord struct {
	ID       string
	Parents  []string
	Size     int64 // the space that removing the record frees; 0 for a layer that an image has, too
	InUse    bool
	Created  time.Time
	LastUsed time.Time
}

// diskShare returns how much of a disk the build cache may use. The build contexts may use the same amount.
func diskShare(disk api.FileSystem) int64 {
	const atLeast = 1 << 30
	return max(atLeast, int64(disk.Size/10))
}

// cacheUse says who needs a cache record, or a record that is based on it.
type cacheUse struct {
	CacheRecord
	protected bool // The record belongs to the user, or a running build uses it.
	wanted    bool // A stack that still exists has created or last used the record.
}

// planPrune returns the IDs of the cache records to remove, children before their parents: the records of removed
// stacks, and then the least recently used records until the rest fits the limit.
//
// The engine does not say which build a record belongs to. A record counts as shoal's only if it was both created and
// last used while one of shoal's builds ran.
func planPrune(records []CacheRecord, builds []pastBuild, removed map[string]bool, limit int64) (ids []string) {
	uses := slices.DeleteFunc(cacheUses(records, builds, removed), func(u *cacheUse) bool { return u.protected })
	slices.SortFunc(uses, func(a, b *cacheUse) int { return cmp.Or(a.LastUsed.Compare(b.LastUsed), b.Created.Compare(a.Created)) })
	var total int64
	for _, u := range uses {
		if u.wanted {
			total += u.Size
		}
	}
	for _, u := range uses {
		switch {
		case !u.wanted:
			ids = append(ids, u.ID)
		case total > limit:
			ids = append(ids, u.ID)
			total -= u.Size
		}
	}
	return ids
}

func cacheUses(records []CacheRecord, builds []pastBuild, removed map[string]bool) (uses []*cacheUse) {
	ofExisting := slices.DeleteFunc(slices.Clone(builds), func(b pastBuild) bool { return removed[b.Stack] })
	byID := map[string]*cacheUse{}
	for _, r := range records {
		byID[r.ID] = &cacheUse{
			CacheRecord: r,
			protected:   r.InUse || !anyRanAt(builds, r.Created) || !anyRanAt(builds, r.LastUsed),
			wanted:      anyRanAt(ofExisting, r.Created) || anyRanAt(ofExisting, r.LastUsed),
		}
		uses = append(uses, byID[r.ID])
	}
	// A record is younger than its parents, so one pass carries each use to all ancestors.
	slices.SortFunc(uses, func(a, b *cacheUse) int { return b.Created.Compare(a.Created) })
	for _, child := range uses {
		for _, id := range child.Parents {
			if parent := byID[id]; parent != nil {
				parent.addChild(child)
			}
		}
	}
	return uses
}

func (u *cacheUse) addChild(child *cacheUse) {
	u.protected = u.protected || child.protected
	u.wanted = u.wanted || child.wanted
	if child.LastUsed.After(u.LastUsed) {
		u.LastUsed = child.LastUsed
	}
}

func anyRanAt(builds []pastBuild, t time.Time) bool {
	return slices.ContainsFunc(builds, func(b pastBuild) bool { return b.ranAt(t) })
}

// obsoleteBuilds returns the IDs of the finished builds that explain neither a cache record nor a stored context.
func obsoleteBuilds(builds []pastBuild, records []CacheRecord, hasContext func(key string) bool) map[string]bool {
	obsolete, seen := map[string]bool{}, map[string]bool{}
	for _, b := range slices.Backward(builds) {
		ownsContext := !seen[b.Context] && hasContext(b.Context)
		seen[b.Context] = true
		hasRecord := slices.ContainsFunc(records, func(r CacheRecord) bool { return b.ranAt(r.Created) || b.ranAt(r.LastUsed) })
		if !b.End.IsZero() && !ownsContext && !hasRecord {
			obsolete[b.ID] = true
		}
	}
	return obsolete
}
