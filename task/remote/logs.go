package remote

import (
	"context"
	"io"

	"github.com/containerd/errdefs"

	"shoal/cluster/api"
	"shoal/cluster/lib/logstream"
	"shoal/cluster/session"
)

var storedLogsCall = session.Output[api.LogQuery]{Name: "stored-logs"}

// StoredLogs queries the log store of a node. The error is errdefs.ErrNotImplemented if the node is too old to have one.
func StoredLogs(ctx context.Context, s *session.Server, nodeID string, q api.LogQuery) (io.ReadCloser, error) {
	out, err := storedLogsCall.Call(ctx, s, nodeID, q)
	if err != nil && isUnknownMethod(storedLogsCall.Name, err) {
		return nil, errdefs.ErrNotImplemented.WithMessage("its version of shoal does not store logs; upgrade it")
	}
	return out, err
}

// copyMatching copies the lines of an engine's log that match o.Grep.
func copyMatching(w io.Writer, log io.Reader, tty bool, o api.LogOptions) error {
	grep, err := logstream.NewGrep(o.Grep)
	if err != nil {
		return err
	}
	if grep == nil {
		_, err = io.Copy(w, log)
		return err
	}
	return logstream.ReadEngine(log, tty, o.Details, grep.Filter(func(m logstream.Message) bool {
		return logstream.WriteEngine(w, tty, m.Stream, m.Raw) == nil // A write fails only if the leader has stopped reading.
	}))
}
