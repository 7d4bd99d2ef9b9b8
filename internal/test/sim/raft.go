package sim

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"sync"

	"github.com/hashicorp/raft"
)

// Transport is the simulated Raft transport of a host. A host gets a new Transport each time it starts.
type Transport struct {
	net  *Network
	host string
	rpcs chan raft.RPC
	dead context.Context // dead is canceled when the host stops.
	kill context.CancelFunc

	mu        sync.Mutex
	heartbeat func(raft.RPC)
	streams   map[string]*Transport // streams holds the transports that have sent a message to this host, keyed by host name.
	calls     sync.WaitGroup
}

var (
	_ raft.Transport   = (*Transport)(nil)
	_ raft.WithPreVote = (*Transport)(nil)
	_ raft.WithClose   = (*Transport)(nil)
)

// Transport connects a host to the simulated network. It disconnects any earlier transport of a host with the
// same name.
func (n *Network) Transport(host string) *Transport {
	t := &Transport{net: n, host: host, rpcs: make(chan raft.RPC, 16), streams: map[string]*Transport{}}
	t.dead, t.kill = context.WithCancel(context.Background())
	n.mu.Lock()
	defer n.mu.Unlock()
	if old := n.peers[host]; old != nil {
		old.kill()
	}
	n.peers[host] = t
	return t
}

// Close disconnects the host. Messages in transit from and to it are lost.
func (t *Transport) Close() error {
	t.kill()
	return nil
}

// Wait waits until no message of this host is in transit.
func (t *Transport) Wait() { t.calls.Wait() }

func (t *Transport) Consumer() <-chan raft.RPC                                { return t.rpcs }
func (t *Transport) LocalAddr() raft.ServerAddress                            { return raft.ServerAddress(t.host) }
func (t *Transport) EncodePeer(id raft.ServerID, _ raft.ServerAddress) []byte { return []byte(id) }
func (t *Transport) DecodePeer(b []byte) raft.ServerAddress                   { return raft.ServerAddress(b) }

// SetHeartbeatHandler makes heartbeats bypass the queue, as the real transport
// does.
func (t *Transport) SetHeartbeatHandler(f func(raft.RPC)) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.heartbeat = f
}

func (t *Transport) AppendEntries(_ raft.ServerID, to raft.ServerAddress, req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	t.net.led(req.Term, string(req.Addr))
	return exchange(t, string(to), req, nil, resp)
}

func (t *Transport) RequestVote(_ raft.ServerID, to raft.ServerAddress, req *raft.RequestVoteRequest, resp *raft.RequestVoteResponse) error {
	return exchange(t, string(to), req, nil, resp)
}

func (t *Transport) RequestPreVote(_ raft.ServerID, to raft.ServerAddress, req *raft.RequestPreVoteRequest, resp *raft.RequestPreVoteResponse) error {
	return exchange(t, string(to), req, nil, resp)
}

func (t *Transport) TimeoutNow(_ raft.ServerID, to raft.ServerAddress, req *raft.TimeoutNowRequest, resp *raft.TimeoutNowResponse) error {
	return exchange(t, string(to), req, nil, resp)
}

func (t *Transport) InstallSnapshot(
	_ raft.ServerID,
	to raft.ServerAddress,
	req *raft.InstallSnapshotRequest,
	resp *raft.InstallSnapshotResponse,
	data io.Reader,
) error {
	all, err := io.ReadAll(data) // Read the whole snapshot now, because the caller closes the reader when its own timeout expires.
	if err != nil {
		return err
	}
	return exchange(t, string(to), req, all, resp)
}

// led records which host acts as the leader of a Raft term, and records a violation if the term already has a
// different leader.
func (n *Network) led(term uint64, who string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if other, ok := n.terms[term]; ok && other != who {
		n.wrong = append(n.wrong, fmt.Sprintf("%s and %s both led in term %d", other, who, term))
	}
	n.terms[term] = who
}

// exchange sends a Raft request and waits for the response. A request may still be delivered after the sender
// has timed out. The exception is a snapshot, which uses a separate connection.
func exchange[T any](t *Transport, to string, req any, data []byte, resp *T) error {
	type answer struct {
		resp *T
		err  error
	}
	answers := make(chan answer, 1)
	ctx, cancel := context.WithTimeout(t.dead, patience)
	way := ctx
	stop := func() {}
	if data == nil {
		way, stop = context.WithTimeout(t.dead, 2*patience)
	}
	t.net.mu.Lock()
	peer := t.net.peers[to]
	t.net.mu.Unlock()
	if peer == nil {
		cancel()
		stop()
		return fmt.Errorf("connect to %s: %w", to, ErrReset)
	}
	send := func(way context.Context) answer {
		if err := t.net.Carry(way, t.host, to); err != nil {
			return answer{err: err}
		}
		peer.connected(t)
		got, err := peer.deliver(way, req, data)
		if err == nil {
			err = t.net.Carry(way, to, t.host)
		}
		if err != nil {
			return answer{err: err}
		}
		if got.Error != nil {
			return answer{err: got.Error}
		}
		return answer{resp: got.Response.(*T)}
	}
	t.calls.Go(func() {
		defer stop()
		answers <- send(way)
	})
	if late, yes := t.net.again(link{t.host, to}); yes && data == nil {
		t.calls.Go(func() {
			way, stop := context.WithTimeout(t.dead, patience)
			defer stop()
			if sleep(way, late) == nil {
				send(way)
			}
		})
	}
	defer cancel()
	select {
	case a := <-answers:
		if a.err != nil {
			return fmt.Errorf("call %s: %w", to, a.err)
		}
		*resp = *a.resp
		return nil
	case <-ctx.Done():
		return fmt.Errorf("call %s: %w", to, ctx.Err())
	}
}

// deliver passes a request to raft on this host and waits for its answer.
func (t *Transport) deliver(ctx context.Context, req any, data []byte) (raft.RPCResponse, error) {
	if t.dead.Err() != nil {
		return raft.RPCResponse{}, ErrReset
	}
	answers := make(chan raft.RPCResponse, 1)
	rpc := raft.RPC{Command: req, RespChan: answers}
	if data != nil {
		rpc.Reader = bytes.NewReader(data)
	}
	t.mu.Lock()
	heartbeat := t.heartbeat
	t.mu.Unlock()
	if a, ok := req.(*raft.AppendEntriesRequest); ok && heartbeat != nil && isHeartbeat(a) {
		heartbeat(rpc)
	} else {
		select {
		case t.rpcs <- rpc:
		case <-t.dead.Done():
			return raft.RPCResponse{}, ErrReset
		case <-ctx.Done():
			return raft.RPCResponse{}, ctx.Err()
		}
	}
	select {
	case r := <-answers:
		return r, nil
	case <-t.dead.Done():
		return raft.RPCResponse{}, ErrReset
	case <-ctx.Done():
		return raft.RPCResponse{}, ctx.Err()
	}
}

// isHeartbeat reports whether an AppendEntries request is a heartbeat, using the same rule as the Raft library.
func isHeartbeat(a *raft.AppendEntriesRequest) bool {
	return a.Term != 0 && a.PrevLogEntry == 0 && a.PrevLogTerm == 0 && len(a.Entries) == 0 && a.LeaderCommitIndex == 0
}

// AppendEntriesPipeline reports that pipelining is not supported, as shoal's real transport does, because
// Raft's pipeline can deadlock.
func (*Transport) AppendEntriesPipeline(raft.ServerID, raft.ServerAddress) (raft.AppendPipeline, error) {
	return nil, raft.ErrPipelineReplicationNotSupported
}
