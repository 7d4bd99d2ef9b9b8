package volume

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"net/http/httputil"
	"os"
	"syscall"
	"time"

	"github.com/containerd/errdefs"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/rpc"
	"github.com/shoal-cluster/shoal/task/breaker"
	"github.com/shoal-cluster/shoal/task/volume/mirror"
)

// Calls returns the handlers for the requests that other nodes send to this node's volume agent.
func (a *Agent) Calls() []rpc.Endpoint {
	return []rpc.Endpoint{CopyStream.Handle(http.HandlerFunc(a.Receive)), PointStream.Handle(http.HandlerFunc(a.ReceivePoint))}
}

// Receive handles a replication request (CopyStream), in which a volume's home node sends changes to the
// replica on this node.
func (a *Agent) Receive(w http.ResponseWriter, r *http.Request) {
	control := http.NewResponseController(w)
	_ = control.EnableFullDuplex() // HTTP/2 is always full duplex
	_ = control.Flush()
	index := httputil.NewChunkedWriter(w)
	ended := false
	endIndex := func() {
		if !ended {
			_, ended = index.Close(), true
			_ = control.Flush()
		}
	}
	var got receipt
	if err := a.receive(r, index, endIndex, &got); err != nil {
		// Errors of this node itself are permanent. All other errors come from the sender, the leader or the
		// connection, and a retry may fix them.
		var errno syscall.Errno
		var path *fs.PathError
		lasts := errors.As(err, &errno) || errors.As(err, &path) || errors.As(err, new(permanentError))
		got = receipt{Error: fmt.Sprintf("the copy on %s: %v", a.hostname(), err), Repeat: !lasts}
		if isNoRoom(err) {
			got.Reason = &api.Reason{Code: api.ReasonNoRoomForReplica}
		}
	}
	endIndex()
	_ = json.NewEncoder(w).Encode(got) // the sender notices if the receipt does not arrive
}

// permanentError marks an error that repeating the transfer does not fix, such as an engine with a full disk.
type permanentError struct{ error }

func (a *Agent) hostname() string {
	if s := a.State(); s != nil && s.Node != nil {
		return s.Node.Description.Hostname
	}
	return "the other node"
}

// receive receives the transfer of one volume, and adds its warnings to the receipt.
func (a *Agent) receive(r *http.Request, index io.Writer, endIndex func(), got *receipt) error {
	from, err := a.Caller(r)
	if err != nil {
		return err
	}
	body := bufio.NewReader(r.Body)
	line, err := body.ReadSlice('\n')
	var o offer
	if err == nil {
		err = json.Unmarshal(line, &o)
	}
	if err != nil {
		return fmt.Errorf("unreadable offer: %w", err)
	}
	permission := api.CopyPermission{Volume: o.Volume, From: from}
	if err := a.Permit(r.Context(), permission); err != nil {
		return errdefs.ErrUnavailable.WithMessage(err.Error())
	}
	ctx, unlock, err := a.locks.takeForTransfer(r.Context(), o.Volume, o.Order)
	if err != nil {
		return err
	}
	defer unlock()
	defer context.AfterFunc(ctx, func() { rpc.AbortStream(r) })()
	to, err := a.replicaFor(ctx, o)
	if err != nil && !errdefs.IsUnavailable(err) && ctx.Err() == nil {
		return permanentError{err}
	}
	if err != nil {
		return err
	}
	if err := os.RemoveAll(to.beside(cloneDir)); err != nil { // A daemon that was killed may have left a clone.
		return err
	}
	defer os.RemoveAll(to.beside(cloneDir))
	o.Guarded = o.Guarded && to.wasComplete()
	replica, err := a.replicas.open(o.Volume, to.Dir)
	if err != nil && mirror.Release(to.Dir) == nil { // the last commit cannot be finished, so start over from the existing files
		replica, err = mirror.Open(to.Dir)
	}
	if err != nil {
		return err
	}
	if o.Index != 0 {
		defer a.replicas.keep(o.Volume, to.Dir, replica)
	}
	if o.Recheck {
		replica.Recheck()
	}
	if err := replica.WriteIndex(ctx, index, o.Index); err != nil {
		return err
	}
	endIndex()
	kept := supersededData(o, to)
	hasVersion := replica.State().Version != ""
	if kept != nil && !hasVersion { // The transfer would overwrite the files at once.
		return a.startReplicaOver(ctx, kept)
	}
	isFirst := !hasVersion && !to.wasComplete()
	err = a.update(ctx, replica, to, o, body, permission)
	switch {
	case err == nil:
		got.Warnings = replica.Warnings()
	case !isNoRoom(err):
	case isFirst:
		return errors.Join(err, mirror.Release(to.Dir), os.RemoveAll(to.replicaData().Dir))
	case kept != nil: // A first transfer needs no journal, and the trash can give way to it.
		return a.startReplicaOver(ctx, kept)
	}
	return err
}

// update receives the changes of a replica, and commits them.
func (a *Agent) update(ctx context.Context, replica *mirror.Replica, to local, o offer, body io.Reader, permission api.CopyPermission) error {
	stream := a.guardSpace(ctx, body, to, replica.State().Version != "")
	stats, err := replica.Receive(ctx, stream)
	if err != nil {
		return err
	}
	defer replica.Discard()
	defer releaseMemory(stats)
	if err := a.checkGrowth(ctx, to, replica.Growth(), stream.read); err != nil {
		return err
	}
	kept, err := a.cloneIfKept(ctx, o, to, replica)
	if err != nil {
		return err
	}
	// Check again, because the sender may no longer be the volume's home node.
	if err := a.Permit(ctx, permission); err != nil {
		return errdefs.ErrUnavailable.WithMessage(err.Error())
	}
	return a.commit(ctx, replica, to, permission.From+o.Transfer, o, kept)
}

// commit commits the changes to a replica once all replicas of the transfer are known to be able to commit. A
// mix of new and old replicas would be useless for a failover. kept is nil unless the old data goes to the trash.
func (a *Agent) commit(ctx context.Context, replica *mirror.Replica, to local, transfer string, o offer, kept *keptReplica) error {
	if o.Of > 1 {
		need, err := replica.Prepare()
		if err != nil {
			return err
		}
		if need, err = a.commits.wait(ctx, transfer+" prepared", o.Of, need); err != nil {
			return err
		}
		if err := a.spaceAt(to.Dir).checkTemporary(uint64(need), uint64(need)); err != nil {
			return err
		}
		if _, err = a.commits.wait(ctx, transfer+" fits", o.Of, 0); err != nil {
			return err
		}
	}
	if kept != nil {
		// The other replicas of the transfer are being committed, so it is too late to cancel.
		finishing, cancel := context.WithTimeout(breaker.Bypass(context.WithoutCancel(ctx)), time.Minute)
		defer cancel()
		if err := a.trashClone(finishing, kept); err != nil {
			return err
		}
		defer a.deleteDisplaced(ctx, kept)
	}
	if err := replica.Commit(o.Version); err != nil {
		return err
	}
	return to.replicated(record{Data: o.Data, At: o.At, Final: o.Final, EmptiedAt: o.EmptiedAt})
}
