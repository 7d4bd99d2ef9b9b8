package remote

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"sync/atomic"
	"time"

	"github.com/containerd/errdefs"

	"shoal/internal/api"
)

const (
	// methodVolumes asks what the engine has of some volumes, and methodVolumeJob has a node work with them.
	methodVolumes   = "volumes"
	methodVolumeJob = "volume-job"
	// progressEvery is how often a job says how far it is.
	progressEvery = 500 * time.Millisecond
)

// Volumes works with the volumes of this node.
type Volumes interface {
	Inspect(ctx context.Context, names []string, measure bool) (api.NodeVolumes, error)
	// Run does a job, and adds the bytes that it transfers to progress. Errors of kind
	// errdefs.ErrUnavailable say that it may work if it is repeated.
	Run(ctx context.Context, job api.VolumeJob, progress *atomic.Uint64) (api.JobResult, error)
}

type volumesArgs struct {
	Names   []string
	Measure bool `json:",omitempty"`
}

func (n *Node) volumes(ctx context.Context, args json.RawMessage, w io.Writer) error {
	var a volumesArgs
	if err := json.Unmarshal(args, &a); err != nil {
		return err
	}
	found, err := n.Volumes.Inspect(ctx, a.Names, a.Measure)
	if err != nil {
		return err
	}
	return json.NewEncoder(w).Encode(found)
}

// InspectVolumes implements control.VolumeNodes.
func (n *Nodes) InspectVolumes(ctx context.Context, names []string, measure bool, only ...string) api.VolumeAnswers {
	found, _ := n.Sessions.Ask(ctx, methodVolumes, volumesArgs{names, measure}, only...) // names can be encoded
	answers := api.VolumeAnswers{}
	for nodeID, a := range found {
		var answer api.NodeVolumes
		if a.Err == nil && json.Unmarshal(a.Value, &answer) == nil {
			answers[nodeID] = answer
		}
	}
	return answers
}

// jobReport is one line of a job's output. The last has a result or an error.
type jobReport struct {
	Bytes  uint64         `json:",omitempty"`
	Result *api.JobResult `json:",omitempty"`
	Error  string         `json:",omitempty"`
	Repeat bool           `json:",omitempty"` // the error may pass
}

// volumeJob does a job for as long as the leader waits for it.
func (n *Node) volumeJob(ctx context.Context, args json.RawMessage, w io.Writer) error {
	var job api.VolumeJob
	if err := json.Unmarshal(args, &job); err != nil {
		return err
	}
	var bytes atomic.Uint64
	last, out := make(chan jobReport), json.NewEncoder(w)
	go func() {
		r, err := n.Volumes.Run(ctx, job, &bytes)
		if err != nil {
			last <- jobReport{Error: err.Error(), Repeat: errdefs.IsUnavailable(err)}
			return
		}
		last <- jobReport{Result: &r}
	}()
	tick := time.NewTicker(progressEvery)
	defer tick.Stop()
	for {
		_ = out.Encode(jobReport{Bytes: bytes.Load()}) // if the leader is gone, ctx ends the job
		select {
		case r := <-last:
			return out.Encode(r)
		case <-tick.C:
		}
	}
}

// RunVolumeJob implements control.VolumeNodes.
func (n *Nodes) RunVolumeJob(ctx context.Context, nodeID string, job api.VolumeJob, progress func(uint64)) (api.JobResult, error) {
	name := nodeID
	if node, ok := n.Store.View().Nodes.Get(nodeID); ok {
		name = node.Description.Hostname
	}
	lost := errdefs.ErrUnavailable.WithMessage("the leader has no connection to node " + name)
	out, err := n.Sessions.Call(ctx, nodeID, methodVolumeJob, job)
	if err != nil {
		return api.JobResult{}, lost
	}
	defer out.Close()
	defer context.AfterFunc(ctx, func() { _ = out.Close() })() // ends a blocked read, and the job
	for lines := json.NewDecoder(out); ; {
		var r jobReport
		switch err := lines.Decode(&r); {
		case err != nil:
			return api.JobResult{}, lost
		case r.Result != nil:
			return *r.Result, nil
		case r.Repeat:
			return api.JobResult{}, errdefs.ErrUnavailable.WithMessage(fmt.Sprintf("node %s: %s", name, r.Error))
		case r.Error != "":
			return api.JobResult{}, errors.New("node " + name + ": " + r.Error)
		}
		progress(r.Bytes)
	}
}
