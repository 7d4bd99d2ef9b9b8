package remote

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"sync/atomic"
	"time"

	"github.com/containerd/errdefs"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/backuprules"
	"github.com/shoal-cluster/shoal/cluster/session"
	"github.com/shoal-cluster/shoal/cluster/store"
)

// volumesCall asks a node for the state of the given volumes in its Docker engine. volumeJobCall tells a node
// to run a job on volumes, such as a backup or a transfer.
var (
	volumesCall   = session.Question[volumesArgs, api.NodeVolumes]{Name: "volumes"}
	volumeJobCall = session.Output[api.VolumeJob]{Name: "volume-job"}
)

// progressEvery is how often a volume job reports its progress.
const progressEvery = 500 * time.Millisecond

// Volumes inspects the volumes of this node and runs jobs on them.
type Volumes interface {
	Inspect(ctx context.Context, names []string, measure bool) (api.NodeVolumes, error)
	// Run runs a volume job and adds the number of transferred bytes to progress. An error of kind
	// errdefs.ErrUnavailable means that a retry may succeed.
	Run(ctx context.Context, job api.VolumeJob, progress *atomic.Uint64) (api.JobResult, error)
	// Import fills a new volume from a tar archive.
	Import(ctx context.Context, v api.JobVolume, archive io.Reader) error
}

type volumesArgs struct {
	Names   []string
	Measure bool `json:",omitempty"`
}

func (n *Node) volumes(ctx context.Context, a volumesArgs) (api.NodeVolumes, error) {
	return n.Volumes.Inspect(ctx, a.Names, a.Measure)
}

// InspectVolumes implements control.VolumeNodes.
func (n *Nodes) InspectVolumes(ctx context.Context, names []string, measure bool, only ...string) api.VolumeAnswers {
	// Ask only fails if the arguments cannot be encoded, and volume names always can.
	found, _ := volumesCall.Ask(ctx, n.Sessions, volumesArgs{Names: names, Measure: measure}, only...)
	answers := api.VolumeAnswers{}
	for nodeID, a := range found {
		if a.Err == nil {
			answers[nodeID] = a.Value
		}
	}
	return answers
}

// jobReport is one line of a volume job's output. The last line contains a result or an error.
type jobReport struct {
	Bytes  uint64         `json:",omitempty"`
	Result *api.JobResult `json:",omitempty"`
	Error  string         `json:",omitempty"`
	Repeat bool           `json:",omitempty"` // the error may be temporary, so a retry may succeed
	Reason *api.Reason    `json:",omitempty"`
}

// volumeJob runs a volume job. The job is canceled when the leader stops waiting for it.
func (n *Node) volumeJob(ctx context.Context, job api.VolumeJob, w io.Writer) error {
	var bytes atomic.Uint64
	last, out := make(chan jobReport), json.NewEncoder(w)
	go func() {
		r, err := n.Volumes.Run(ctx, job, &bytes)
		if err != nil {
			last <- jobReport{Error: err.Error(), Repeat: errdefs.IsUnavailable(err), Reason: api.ErrorReason(err)}
			return
		}
		last <- jobReport{Result: &r}
	}()
	tick := time.NewTicker(progressEvery)
	defer tick.Stop()
	if job.Kind == api.JobWatchPath || job.Kind == api.JobStandBy {
		tick.Stop() // The job may wait for months, and has no progress.
	}
	for {
		_ = out.Encode(jobReport{Bytes: bytes.Load()}) // If the leader has disconnected, ctx cancels the job.
		select {
		case r := <-last:
			return out.Encode(r)
		case <-tick.C:
		}
	}
}

// withHistory tells a job at a backup target which of the backups there are the cluster's own.
func withHistory(job api.VolumeJob, v *store.View) (api.VolumeJob, error) {
	if job.Backup == nil || job.Backup.IsForPoints() {
		return job, nil
	}
	raw, err := json.Marshal(backuprules.HistoryOf(v.Cluster()))
	job.History = string(raw)
	return job, err
}

// RunVolumeJob implements control.VolumeNodes.
func (n *Nodes) RunVolumeJob(ctx context.Context, nodeID string, job api.VolumeJob, progress func(uint64)) (api.JobResult, error) {
	name := nodeID
	if node, ok := n.Store.View().Nodes.Get(nodeID); ok {
		name = node.Description.Hostname
	}
	lost := errdefs.ErrUnavailable.WithMessage("the leader has no connection to node " + name)
	job, err := withHistory(job, n.Store.View())
	if err != nil {
		return api.JobResult{}, err
	}
	out, err := volumeJobCall.Call(ctx, n.Sessions, nodeID, job)
	if err != nil {
		return api.JobResult{}, lost
	}
	defer out.Close()
	defer context.AfterFunc(ctx, func() { _ = out.Close() })() // Closing the stream unblocks a pending read and cancels the job.
	for lines := json.NewDecoder(out); ; {
		var r jobReport
		switch err := lines.Decode(&r); {
		case err != nil:
			return api.JobResult{}, lost
		case r.Result != nil:
			return *r.Result, nil
		case r.Repeat:
			return api.JobResult{}, api.WithSentReason(errdefs.ErrUnavailable.WithMessage("node "+name+": "+r.Error), r.Reason)
		case r.Error != "":
			return api.JobResult{}, api.WithSentReason(errors.New("node "+name+": "+r.Error), r.Reason)
		}
		progress(r.Bytes)
	}
}
