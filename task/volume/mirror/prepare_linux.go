package mirror

// Prepare returns why Commit would fail, as far as that can be known, and otherwise how many bytes it needs
// on the disk. It is for copies that are to change together or not at all.
func (r *Replica) Prepare() (need int64, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.received == nil {
		return 0, nil // a first copy is in its place already
	}
	p := r.received.plan()
	return r.received.space(p), r.prepare(r.received, p)
}
