package volume

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http/httputil"
	"path/filepath"
	"runtime/debug"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/containerd/errdefs"
	"golang.org/x/sync/errgroup"
	"golang.org/x/time/rate"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/rpc"
	"github.com/shoal-cluster/shoal/task/volume/mirror"
)

// CopyStream is the endpoint at which a node receives a volume replica from the volume's home node (primary).
// The transfer is one HTTP request whose request body and response body are streamed at the same time:
//
//   - The home node sends one line that describes the transfer (the offer).
//   - The receiving node sends the file index of its replica, in HTTP chunked encoding, which marks the end
//     of the index.
//   - The home node sends the data that differs from the replica.
//   - The receiving node sends one line with the result (the receipt), once the replica is on disk.
var CopyStream = rpc.Stream{Path: "/shoal/volume/copy", Who: rpc.Nodes, Where: rpc.AnyNode}

// offer is the first message in the transfer of one volume.
type offer struct {
	Volume  string
	Version string
	// Transfer is an ID shared by all volumes of a job, and Of is the number of these volumes. No replica is
	// committed until all of them can be committed.
	Transfer string
	Of       int
	// Data is the identity of the data that is sent. At is the start time of the transfer, and is only set if
	// the data is usable for a failover.
	Data   api.DataIdentity  `json:",omitzero"`
	At     time.Time         `json:",omitzero"`
	Labels map[string]string `json:",omitempty"` // the volume's settings
	// Guarded is set if the receiving node must keep the replica's data when the volume has shrunk.
	Guarded bool `json:",omitempty"`
	// EmptiedAt is when the volume was last found to have been emptied.
	EmptiedAt time.Time `json:",omitzero"`
	// Index identifies the files that a sender of continuous replication expects. If it is right, the receiver need not send the
	// index.
	Index uint64 `json:",omitempty"`
	// Recheck makes the receiver check all files of its replica even if Index is right.
	Recheck bool `json:",omitempty"`
	// Order lets the receiver refuse the late request of an earlier transfer.
	Order transferOrder `json:",omitzero"`
	// Final is set for a last round after which no writer runs; see api.ReplicaFacts.
	Final bool `json:",omitempty"`
}

// receipt is the receiver's final message in the transfer of one volume.
type receipt struct {
	Error  string `json:",omitempty"`
	Repeat bool   `json:",omitempty"` // the error may be temporary
	// Reason is the reason for Error, if it has one.
	Reason *api.Reason `json:",omitempty"`
	// Warnings lists what the replica could not store.
	Warnings []string `json:",omitempty"`
}

// send brings the volume replicas on another node up to date.
func (a *Agent) send(ctx context.Context, job api.VolumeJob, progress *atomic.Uint64) (api.JobResult, error) {
	progress.Store(0)
	if job.Continuous > 0 && (job.Final || job.Version != "") {
		return api.JobResult{}, fmt.Errorf("a continuous transfer cannot have Final (%t) or Version (%q)", job.Final, job.Version)
	}
	if job.Continuous == 0 && !job.Guarded { // The transfer belongs to a move.
		a.streams.supersede(job, nil)
		return a.sendAll(ctx, newTransfer(job, progress))
	}
	s, release, err := a.attach(ctx, job)
	if err != nil {
		return api.JobResult{}, err
	}
	defer release()
	turn, unlock, err := a.streams.turns.take(ctx, s.key.String(), true)
	if err != nil {
		return api.JobResult{}, err
	}
	defer unlock()
	var r api.JobResult
	if job.Continuous > 0 {
		r, err = a.sendContinuously(turn, s, job, progress)
	} else {
		s.needsCheck.Store(true)
		r, err = a.sendAll(turn, newTransfer(job, progress))
	}
	if err != nil && turn.Err() != nil && ctx.Err() == nil {
		return r, errdefs.ErrUnavailable.WithMessage("another transfer of the volumes has interrupted this transfer")
	}
	return r, err
}

func newTransfer(job api.VolumeJob, progress *atomic.Uint64) transfer {
	t := transfer{job: job, progress: progress, offer: offer{Transfer: api.NewID(), Of: len(job.Volumes), Guarded: job.Guarded}}
	// Record the transfer's start time only for a point-in-time snapshot of the volume. An early copy pass of
	// a volume move is not such a snapshot.
	if job.Pause || job.Final || job.Guarded {
		t.offer.At = time.Now().UTC()
	}
	t.offer.Version = cmp.Or(job.Version, t.offer.Transfer)
	t.options.Busy = !job.Pause && !job.Final
	t.options.SkipUnsupported = job.SkipUnsupported
	t.pause.longest = maxPause
	if job.Limit > 0 {
		t.limit = rate.NewLimiter(rate.Limit(job.Limit), limitBurst)
	}
	return t
}

// sendAll makes one transfer of all volumes of a job.
func (a *Agent) sendAll(ctx context.Context, t transfer) (r api.JobResult, err error) {
	var read moment
	read.set()
	t.offer.Order = a.sequence.next()
	if t.job.Pause {
		t.options.Pause = a.pauser(t.job.Volumes, t.pause, &read)
		t.options.CheckPause = a.pauseCheck(t.job.Volumes, t.pause)
		var gathered namedBarriers
		t.options.Gather = func(ctx context.Context) error {
			_, err := gathered.wait(ctx, "", len(t.job.Volumes), 0)
			return err
		}
	}
	var mu sync.Mutex
	r.Bytes = map[string]uint64{}
	all, each := errgroup.WithContext(ctx)
	for _, v := range t.job.Volumes {
		all.Go(func() error {
			stats, err := a.sendOne(each, t, v)
			mu.Lock()
			defer mu.Unlock()
			r.Bytes[v.Name], r.Sent, r.Paused = uint64(stats.Bytes), r.Sent+uint64(stats.Sent), max(r.Paused, stats.Pause)
			for _, warning := range stats.Warnings {
				r.Warnings = append(r.Warnings, "volume "+v.Name+": "+warning)
			}
			return err
		})
	}
	err = all.Wait()
	r.Age = read.age()
	return r, err
}

// transfer holds the state that all volumes of a send job share.
type transfer struct {
	job      api.VolumeJob
	offer    offer
	options  mirror.SendOptions
	pause    pauseLimit
	stream   *stream       // nil unless the replication is continuous
	limit    *rate.Limiter // nil if the bandwidth is not limited
	progress *atomic.Uint64
}

func (a *Agent) sendOne(ctx context.Context, t transfer, volume api.JobVolume) (stats mirror.Stats, err error) {
	name := volume.Name
	var v local
	var own record
	if t.stream != nil {
		v, own, err = t.stream.volumes[name].asSource()
	} else {
		v, own, err = a.source(ctx, volume)
	}
	if err == nil && t.job.Final {
		err = a.checkNotInUse(ctx, name)
	}
	if err != nil {
		return stats, err
	}
	t.offer.Volume, t.options.SpoolDir = name, filepath.Dir(v.Dir)
	t.offer.Data, t.offer.Labels = own.Data, offeredLabels(volume.Labels)
	t.offer.EmptiedAt = own.EmptiedAt
	if t.stream != nil {
		t.options.History = &t.stream.volumes[name].history
		t.offer.Index = t.options.History.Index()
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	body, w := io.Pipe()
	defer body.Close()
	defer context.AfterFunc(ctx, func() { _ = body.CloseWithError(ctx.Err()) })()
	offered := make(chan struct{})
	go func() {
		defer close(offered)
		_ = json.NewEncoder(w).Encode(t.offer) // if this write fails, the request fails too
	}()
	answer, err := a.Exchange(ctx, t.job.To, t.job.ToAddr, body)
	if err != nil {
		_ = body.Close()
		<-offered
		return stats, t.lost(err)
	}
	defer answer.Close()
	<-offered
	from := bufio.NewReader(answer)
	index := bufio.NewReader(httputil.NewChunkedReader(from))
	_, noIndex := index.Peek(1) // an error here means that the receiver has refused the offer
	out := &counted{ctx: ctx, w: w, transfer: t}
	stats, sendErr := mirror.Send(ctx, out, index, v.Dir, t.options)
	_ = w.Close()
	releaseMemory(stats)
	// If both sides have failed, prefer the receiver's error, unless it only repeats the sender's error.
	var got receipt
	if _, err = io.Copy(io.Discard, index); err == nil {
		err = json.NewDecoder(from).Decode(&got)
	}
	stats.Warnings = append(stats.Warnings, got.Warnings...)
	switch {
	case err != nil:
		return stats, t.lost(err)
	case sendErr != nil && !out.failed && (got.Error == "" || got.Repeat && noIndex == nil):
		return stats, fmt.Errorf("read volume %s: %w", name, sendErr)
	case got.Repeat:
		return stats, errdefs.ErrUnavailable.WithMessage(got.Error)
	case got.Error != "":
		return stats, api.WithSentReason(errors.New(got.Error), got.Reason)
	case t.job.Final: // check that no container has started to use the volume during the transfer
		return stats, a.checkNotInUse(ctx, name)
	}
	return stats, nil
}

// releaseMemory returns the memory of a transfer of many files to the system. The small rounds that follow would keep it for minutes.
func releaseMemory(stats mirror.Stats) {
	const manyEdits = 50_000
	if stats.Edits > manyEdits {
		debug.FreeOSMemory()
	}
}

// offeredLabels returns only the volume labels that the receiver needs, because an offer is limited to 4 KiB.
func offeredLabels(labels map[string]string) map[string]string {
	offered := map[string]string{}
	for _, name := range []string{api.CopiesLabel, api.ShrinkLabel, api.TrashLabel} {
		if value, ok := labels[name]; ok {
			offered[name] = strings.TrimSpace(value)
		}
	}
	return offered
}

func (t transfer) lost(err error) error {
	return errdefs.ErrUnavailable.WithMessage(fmt.Sprintf("the connection to %s failed: %v", t.job.ToAddr, err))
}

// limitBurst is how many bytes are sent at once when the bandwidth is limited.
const limitBurst = 64 << 10

// counted is a writer that applies the bandwidth limit of a transfer and counts its progress.
type counted struct {
	transfer
	ctx    context.Context
	w      io.Writer
	failed bool
}

func (c *counted) Write(p []byte) (written int, err error) {
	for len(p) > 0 && err == nil {
		n := len(p)
		if c.limit != nil {
			n = min(n, limitBurst)
			err = c.limit.WaitN(c.ctx, n)
		}
		if err == nil {
			n, err = c.w.Write(p[:n])
			c.progress.Add(uint64(n))
			written, p = written+n, p[n:]
		}
	}
	c.failed = c.failed || err != nil
	return written, err
}
