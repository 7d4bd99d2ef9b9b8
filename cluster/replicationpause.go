package cluster

import (
	"sync"

	"github.com/hashicorp/raft"

	"github.com/shoal-cluster/shoal/cluster/lib/poll"
)

// Besides its heartbeats, raft sends each follower an empty request every 50 to 100 ms. These requests have three uses:
//   - They carry the commit index, which heartbeats do not.
//   - They use a second connection while TCP retransmits a heartbeat, so the leader keeps its lease under packet loss.
//   - Their answers show that a follower has restarted, or knows a later term.
//
// While a follower has applied the whole log and answers each heartbeat in time, none of this is needed. The transport
// then delays the request, which pauses raft's replication to that follower. Every request is still sent in the end, so
// raft sees nothing but a slow network.

// replicationPauses decides to which followers the replication is paused.
type replicationPauses struct {
	changed signal // changed fires when a pause may have to end.

	mu        sync.Mutex
	lastIndex uint64 // lastIndex is the index of the last entry that raft has begun to store.
	followers map[raft.ServerID]*followerProgress
}

// followerProgress is what the leader knows about one follower. It is guarded by replicationPauses.mu.
type followerProgress struct {
	committed  logEnd // committed is the end of the log that the follower has accepted as committed.
	heartbeats int    // heartbeats counts the unanswered heartbeats.
	isLate     bool   // isLate is true if a heartbeat is still unanswered although the next one is due.
}

// logEnd is the index of the last entry in the log of the leader of a term. The zero value means that it is unknown.
type logEnd struct{ term, index uint64 }

// committedEnd returns the end of the log if a request says only that all entries are committed, and otherwise zero.
func committedEnd(req *raft.AppendEntriesRequest) logEnd {
	if len(req.Entries) > 0 || req.LeaderCommitIndex != req.PrevLogEntry {
		return logEnd{}
	}
	return logEnd{req.Term, req.PrevLogEntry}
}

func (p *replicationPauses) follower(id raft.ServerID) *followerProgress {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.followers == nil {
		p.followers = map[raft.ServerID]*followerProgress{}
	}
	if p.followers[id] == nil {
		p.followers[id] = &followerProgress{}
	}
	return p.followers[id]
}

// wait blocks while a request would tell a follower nothing new. It returns after a few seconds in any case, which also
// keeps the second connection in use.
func (p *replicationPauses) wait(id raft.ServerID, end logEnd) {
	if end == (logEnd{}) {
		return
	}
	limit := poll.Next(poll.Relaxed)
	for changed := p.changed.next(); p.isPaused(id, end); changed = p.changed.next() {
		select {
		case <-changed:
		case <-limit:
			return
		}
	}
}

func (p *replicationPauses) isPaused(id raft.ServerID, end logEnd) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	f := p.followers[id]
	return f != nil && f.committed == end && !f.isLate && end.index == p.lastIndex
}

// noteEntries ends all pauses, because raft has new entries to send.
func (p *replicationPauses) noteEntries(lastIndex uint64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.lastIndex = lastIndex
	p.changed.fire()
}

// noteHeartbeatsDue ends the pause of each follower that has not answered its previous heartbeat.
func (p *replicationPauses) noteHeartbeatsDue() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, f := range p.followers {
		if f.heartbeats > 0 && !f.isLate {
			f.isLate = true
			p.changed.fire()
		}
	}
}

// reset ends all pauses and forgets the followers.
func (p *replicationPauses) reset() {
	p.mu.Lock()
	defer p.mu.Unlock()
	clear(p.followers)
	p.changed.fire()
}

func (p *replicationPauses) beginHeartbeat(f *followerProgress) {
	p.mu.Lock()
	defer p.mu.Unlock()
	f.heartbeats++
}

func (p *replicationPauses) endHeartbeat(f *followerProgress, isAccepted bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	f.heartbeats--
	f.isLate = false
	if !isAccepted {
		f.committed = logEnd{}
		p.changed.fire()
	}
}

func (p *replicationPauses) setCommitted(f *followerProgress, end logEnd) {
	p.mu.Lock()
	defer p.mu.Unlock()
	f.committed = end
}

// pausingTransport is a raft transport that delays the requests of paused replications.
type pausingTransport struct {
	confirming
	pauses *replicationPauses
	links  Links
}

// AppendEntries implements raft.Transport.
func (t pausingTransport) AppendEntries(id raft.ServerID, at raft.ServerAddress, req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	f := t.pauses.follower(id)
	if isHeartbeat(req) {
		t.pauses.beginHeartbeat(f)
		err := t.confirming.AppendEntries(id, at, req, resp)
		t.pauses.endHeartbeat(f, err == nil && resp.Success)
		return err
	}
	end := committedEnd(req)
	// New entries follow the delayed request. In a LAN, it is answered while the leader writes them to its disk. On a
	// slow link, it would add a round trip to the first change after a pause.
	if !t.links(string(id)).Far() {
		t.pauses.wait(id, end)
	}
	err := t.confirming.AppendEntries(id, at, req, resp)
	if err != nil || !resp.Success {
		end = logEnd{}
	}
	t.pauses.setCommitted(f, end)
	return err
}

// isHeartbeat reports whether a request says nothing about the log.
func isHeartbeat(req *raft.AppendEntriesRequest) bool {
	return req.PrevLogEntry == 0 && len(req.Entries) == 0
}

// resumingLog is a raft log that ends the pauses when it gets new entries.
type resumingLog struct {
	raftLog
	pauses *replicationPauses
}

// StoreLogs implements raft.LogStore.
func (l resumingLog) StoreLogs(entries []*raft.Log) error {
	if len(entries) > 0 {
		l.pauses.noteEntries(entries[len(entries)-1].Index)
	}
	return l.raftLog.StoreLogs(entries)
}
