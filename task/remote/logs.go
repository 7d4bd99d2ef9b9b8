package remote

import (
	"context"
	"io"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/session"
	"github.com/shoal-cluster/shoal/task/logstream"
)

var storedLogsCall = session.Output[api.LogQuery]{Name: "stored-logs"}

// StoredLogs queries the log store of a node.
func StoredLogs(ctx context.Context, s *session.Server, nodeID string, q api.LogQuery) (io.ReadCloser, error) {
	return storedLogsCall.Call(ctx, s, nodeID, q)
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
