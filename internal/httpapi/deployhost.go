package httpapi

import (
	"context"
	"io"
	"net/http"

	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/rollout/serviceapi"
	"github.com/shoal-cluster/shoal/service/stacks/executor"
)

// DeploymentHost returns the parts of an API handler from New that the leader's deployments need.
func DeploymentHost(handler http.Handler) executor.Host { return deploymentHost{handler.(*server)} }

type deploymentHost struct{ *server }

// TaskLogs implements executor.Host.
func (h deploymentHost) TaskLogs(ctx context.Context, c *control.Control, taskID, tail string) (io.ReadCloser, error) {
	source, isReady, err := serviceapi.FindLogSource(c, taskID)
	if err == nil {
		err = c.TaskCheck(source.TaskID, access.Read)(c)
	}
	if err != nil {
		return nil, err
	}
	q := logRequest{opts: api.LogOptions{Stdout: true, Stderr: true, Tail: tail}, isDocker: true, perTask: true}
	q.Tasks = map[string]string{source.TaskID: source.ServiceID}
	q.sources = func() ([]serviceapi.LogSource, bool) {
		if !isReady {
			return nil, false
		}
		return []serviceapi.LogSource{source}, false
	}
	log := &bufferedLog{}
	out := newLogWriter(log, q.opts, source.TTY)
	if err := h.writeHistory(ctx, h.newLogMerger(c, q, out), q); err != nil {
		return nil, err
	}
	return io.NopCloser(&log.body), out.flush()
}

// bufferedLog is an answer that a logWriter can flush.
type bufferedLog struct{ answer }

// Flush implements http.Flusher.
func (*bufferedLog) Flush() {}

// CheckNetworkName implements executor.Host.
func (h deploymentHost) CheckNetworkName(ctx context.Context, name string) error {
	return h.checkNetworkName(ctx, name)
}

// NoteRefusal implements executor.Host.
func (h deploymentHost) NoteRefusal(step api.AuditEntry, err error) {
	if step.Refused = refusalText(err, step.Action == string(access.Read)); step.Refused != "" && h.journal != nil {
		h.journal.Add(step)
	}
}
