package volume

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"

	"github.com/containerd/errdefs"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/rpc"
	"github.com/shoal-cluster/shoal/task/volume/backup"
)

// PointStream is the endpoint at which a node receives one volume of a restore point from a drained node. The request is
// a line with a pointOffer, followed by the stream of backup.Repository.Export. The response is a pointReceipt.
var PointStream = rpc.Stream{Path: "/shoal/volume/point", Who: rpc.Nodes, Where: rpc.AnyNode}

type pointOffer struct {
	Point, Volume string
	Bytes         uint64
}

type pointReceipt struct {
	// Snapshot is the ID that the backup has in the receiver's repository.
	Snapshot string `json:",omitempty"`
	Error    string `json:",omitempty"`
}

// sendPoint copies one volume of a point to another node, and returns what that node has stored. It returns no point
// if this node no longer has the point.
func (a *Agent) sendPoint(ctx context.Context, job api.VolumeJob) (r api.JobResult, _ error) {
	name := job.Volumes[0].Name
	unlock, err := a.points.repositories.takeAll(ctx, []string{name})
	if err != nil {
		return r, err
	}
	defer unlock()
	err = a.withPoints(ctx, name, func(repository *backup.Repository, all []backup.Snapshot) error {
		s, exists := snapshotOf(all, job.Point)
		if !exists {
			return nil
		}
		id, err := a.exportPoint(ctx, job, repository, s)
		r.Points = []api.NodePoint{{ID: job.Point, Volume: name, Snapshot: id}}
		return err
	})
	return r, err
}

func snapshotOf(all []backup.Snapshot, point string) (backup.Snapshot, bool) {
	i := slices.IndexFunc(all, func(s backup.Snapshot) bool { return !s.Damaged && s.Labels[pointLabel] == point })
	if i < 0 {
		return backup.Snapshot{}, false
	}
	return all[i], true
}

// exportPoint sends a backup to the job's node, and returns the ID that the backup has there.
func (a *Agent) exportPoint(ctx context.Context, job api.VolumeJob, repository *backup.Repository, s backup.Snapshot) (string, error) {
	body, w := io.Pipe()
	defer context.AfterFunc(ctx, func() { _ = body.CloseWithError(ctx.Err()) })()
	exported := make(chan error, 1)
	go func() {
		err := json.NewEncoder(w).Encode(pointOffer{Point: job.Point, Volume: job.Volumes[0].Name, Bytes: uint64(s.Bytes)})
		if err == nil {
			err = repository.Export(ctx, s.ID, w)
		}
		_ = w.Close()
		exported <- err
	}()
	var got pointReceipt
	answer, err := a.ExchangePoint(ctx, job.To, job.ToAddr, body)
	if err == nil {
		err = json.NewDecoder(answer).Decode(&got)
		_ = answer.Close()
	}
	_ = body.Close() // The receiver may answer before it has read everything.
	exportErr := <-exported
	switch {
	case got.Snapshot != "":
		return got.Snapshot, nil
	case exportErr != nil && !errors.Is(exportErr, io.ErrClosedPipe):
		return "", fmt.Errorf("read the restore point: %w", exportErr)
	case err != nil:
		return "", errdefs.ErrUnavailable.WithMessage(fmt.Sprintf("the connection to %s failed: %v", job.ToAddr, err))
	}
	return "", errors.New(got.Error)
}

// ReceivePoint handles a request of PointStream.
func (a *Agent) ReceivePoint(w http.ResponseWriter, r *http.Request) {
	control := http.NewResponseController(w)
	_ = control.EnableFullDuplex() // HTTP/2 is always full duplex.
	_ = control.Flush()
	id, err := a.receivePoint(r)
	got := pointReceipt{Snapshot: id}
	if err != nil {
		got = pointReceipt{Error: fmt.Sprintf("store the restore point on %s: %v", a.hostname(), err)}
	}
	_ = json.NewEncoder(w).Encode(got) // The sender notices if the receipt does not arrive.
	_ = control.Flush()
}

func (a *Agent) receivePoint(r *http.Request) (snapshotID string, _ error) {
	from, err := a.Caller(r)
	if err != nil {
		return "", err
	}
	body := bufio.NewReader(r.Body)
	var o pointOffer
	line, err := body.ReadSlice('\n')
	if err == nil {
		err = json.Unmarshal(line, &o)
	}
	if err != nil {
		return "", fmt.Errorf("unreadable offer: %w", err)
	}
	permit := func(ctx context.Context) error {
		return a.PermitPoint(ctx, api.PointPermission{Point: o.Point, Volume: o.Volume, From: from})
	}
	if err := permit(r.Context()); err != nil {
		return "", err
	}
	a.points.inUse.RLock()
	defer a.points.changed.Notify()
	defer a.points.inUse.RUnlock()
	// The transfer yields to a deployment that makes a point, and so does the transfer of a sender that has failed.
	ctx, unlock, err := a.points.repositories.take(r.Context(), o.Volume, true)
	if err != nil {
		return "", err
	}
	defer unlock()
	defer context.AfterFunc(ctx, func() { rpc.AbortStream(r) })()
	// The leader is asked again at the end, so that a point that was removed meanwhile is not stored.
	return a.importPoint(ctx, o, body, func() error { return permit(ctx) })
}

func (a *Agent) importPoint(ctx context.Context, o pointOffer, from io.Reader, beforeCommit func() error) (snapshotID string, _ error) {
	v, err := a.create(ctx, api.PointsVolume, nil)
	if err != nil {
		return "", err
	}
	repository, store, err := a.open(ctx, api.VolumeJob{Kind: api.JobBackup, Backup: api.PointsPlan(), ClusterID: pointOwner}, o.Volume)
	if err != nil {
		return "", err
	}
	defer func() { _ = store.Close() }()
	all, err := repository.Snapshots(ctx)
	if err != nil {
		return "", err
	}
	if s, exists := snapshotOf(all, o.Point); exists {
		return s.ID, nil // The leader has not got the result of an earlier transfer.
	}
	a.Reclaimer.MakeRoom(ctx, v.Dir, func() bool { return a.spaceAt(v.Dir).fits(o.Bytes) })
	if space := a.spaceAt(v.Dir); !space.fits(o.Bytes) {
		return "", space.tooSmallFor(o.Bytes)
	}
	s, err := repository.Import(ctx, from, beforeCommit)
	return s.ID, err
}
