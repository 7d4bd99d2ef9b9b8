package mirror

// Size is the number of entries below the root of a tree, and the sum of their sizes.
type Size struct{ Files, Bytes int64 }

// Sizes returns the size of the replica before the last Receive, and the size that Commit would
// give it. If nothing waits for Commit, both are the present size.
//
// The caller may decide not to commit. A replica with a version then stays whole, and the next
// round starts as usual. A replica without a version keeps the files that the source has
// removed, but Receive has already overwritten the files that the source has changed.
func (r *Replica) Sizes() (now, next Size) {
	r.mu.Lock()
	defer r.mu.Unlock()
	u := r.received
	if r.direct != nil {
		u = r.direct.update
	}
	if u == nil {
		state := r.State()
		now = Size{Files: int64(state.Files), Bytes: state.Bytes}
		return now, now
	}
	files, bytes := size(u.old)
	now = Size{Files: int64(files), Bytes: bytes}
	next = Size{Files: int64(u.stats.Files), Bytes: u.stats.Bytes}
	return now, next
}
