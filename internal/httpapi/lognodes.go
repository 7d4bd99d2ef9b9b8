package httpapi

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"sync"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/rollout/serviceapi"
	"github.com/shoal-cluster/shoal/task/logstream"
)

// nodeLog is a node's answer to a query of its log store.
type nodeLog struct {
	node    serviceapi.LogSource // only the fields that describe the node are set
	index   api.LogIndex
	records *bufio.Reader
	close   func() // also interrupts a blocked read
	err     error
}

// queryNodes sends a query to several nodes at once. The answers are closed when ctx ends.
func (s *server) queryNodes(ctx context.Context, nodes []serviceapi.LogSource, q api.LogQuery) []*nodeLog {
	answers := make([]*nodeLog, len(nodes))
	var all sync.WaitGroup
	for i, n := range nodes {
		all.Go(func() { answers[i] = s.queryNode(ctx, n, q) })
	}
	all.Wait()
	return answers
}

func (s *server) queryNode(ctx context.Context, node serviceapi.LogSource, q api.LogQuery) *nodeLog {
	ctx, cancel := context.WithCancelCause(ctx)
	a := &nodeLog{node: node, close: func() { cancel(nil) }}
	limit := time.AfterFunc(openTime, func() { cancel(errNoAnswer) })
	defer limit.Stop()
	body, err := s.logs.StoredLogs(ctx, node.NodeID, q)
	if err == nil {
		context.AfterFunc(ctx, func() { _ = body.Close() })
		limit.Reset(2 * logIdleTimeout)
		a.records, err = logstream.ReadIndex(body, &a.index)
	}
	if errors.Is(context.Cause(ctx), errNoAnswer) {
		err = errNoAnswer
	}
	if err != nil {
		a.close()
		a.index, a.err = api.LogIndex{}, err
	}
	return a
}

// read sends the node's lines to ch. The map names has the names of the services that were asked for.
func (a *nodeLog) read(ctx context.Context, names map[string]string, ch chan<- message) error {
	defer context.AfterFunc(ctx, a.close)()
	for {
		r, err := logstream.ReadRecord(a.records)
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		m := message{stream: r.Stream}
		if r.Stream != logstream.Alive {
			if r.Task < 0 || r.Task >= len(a.index.Tasks) {
				return errors.New("the node has sent a line of an unknown task")
			}
			t := a.index.Tasks[r.Task]
			m.src, m.at, m.details, m.text = a.node, logTime(time.Unix(0, r.Time)), t.Details, r.Text
			m.src.TaskID, m.src.Name, m.src.ServiceID, m.src.Service = t.ID, t.Name, t.ServiceID, names[t.ServiceID]
		}
		if r.Stream == logstream.Gap {
			m.text = fmt.Appendf(nil, "%s on node %s: %s", m.src.Name, m.src.Hostname, m.text)
		}
		if !sendMessage(ctx, ch, m) {
			return nil
		}
	}
}

// nodeLogs relays a node's answer to a manager that is not the leader.
func (s *server) nodeLogs(w http.ResponseWriter, r *request) error {
	var q api.LogQuery
	if err := json.NewDecoder(http.MaxBytesReader(nil, r.Body, 4<<20)).Decode(&q); err != nil {
		return invalid("invalid log query: %v", err)
	}
	node, err := control.FindNode(r.control.View(), r.vars["id"])
	if err != nil {
		return err
	}
	if _, err := logstream.NewGrep(q.Grep); err != nil {
		return invalid("grep: %v", err)
	}
	if w, err = r.stream(w, routeOnly); err != nil {
		return err
	}
	if q.Access != nil {
		return s.relayAccess(w, r, node.ID, *q.Access)
	}
	a := s.queryNode(r.Context(), routerOf(node), q)
	if a.err != nil {
		return a.err
	}
	defer a.close()
	if q.Inspectable {
		s.loggedTasks.addAll(a)
	}
	out := flushing{w, http.NewResponseController(w)}
	err = json.NewEncoder(out).Encode(a.index)
	if err == nil {
		_, err = io.Copy(out, a.records)
	}
	if err != nil {
		panic(http.ErrAbortHandler) // The other manager must not take this for the end of the log.
	}
	return nil
}
