package volume

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// sendsPointsTo connects two nodes. alter may change the request on its way.
func (n *pointNode) sendsPointsTo(to *pointNode, alter func([]byte) []byte) {
	to.agent.Caller = func(*http.Request) (string, error) { return "source", nil }
	to.agent.PermitPoint = func(context.Context, api.PointPermission) error { return nil }
	n.agent.ExchangePoint = func(ctx context.Context, _, _ string, body io.Reader) (io.ReadCloser, error) {
		sent, err := io.ReadAll(body)
		if err != nil {
			return nil, err
		}
		answer := httptest.NewRecorder()
		to.agent.ReceivePoint(answer, httptest.NewRequestWithContext(ctx, http.MethodPost, PointStream.Path, bytes.NewReader(alter(sent))))
		return io.NopCloser(answer.Body), nil
	}
}

func unaltered(sent []byte) []byte { return sent }

func (n *pointNode) sendPoint(point, volume string) ([]api.NodePoint, error) {
	r, err := run(n.t, n.agent, api.VolumeJob{Kind: api.JobSendPoint, Point: point}, volume)
	return r.Points, err
}

func TestPointsJoinThoseOfAnotherNode(t *testing.T) {
	from, to := newPointNode(t), newPointNode(t)
	from.sendsPointsTo(to, unaltered)
	must(t, from.save("p1", "one"))
	must(t, from.save("p2", "two"))
	must(t, to.save("p3", "three"))
	for _, point := range []string{"p1", "p2", "p2"} { // A repeated transfer stores nothing.
		for _, volume := range []string{"data", "log"} {
			sent, err := from.sendPoint(point, volume)
			must(t, err)
			if stored := to.list(volume); len(sent) != 1 || sent[0] != stored[len(stored)-1] {
				t.Fatalf("the job reports %v, and the receiver has %v", sent, stored)
			}
		}
	}
	must(t, to.save("p4", "four"))
	to.has("p3 three", "p1 one", "p2 two", "p4 four")
	from.has("p1 one", "p2 two")
	if sent, err := from.sendPoint("unknown", "data"); err != nil || len(sent) > 0 {
		t.Errorf("a point that the node does not have: %v, %v", sent, err)
	}
}

func TestFailedTransferStoresNoPoint(t *testing.T) {
	for want, disturb := range map[string]func(from, to *pointNode){
		"unexpected EOF": func(from, to *pointNode) {
			from.sendsPointsTo(to, func(sent []byte) []byte { return sent[:len(sent)-1] })
		},
		"does not match the list of files": func(from, to *pointNode) {
			from.sendsPointsTo(to, func(sent []byte) []byte { return bytes.ReplaceAll(sent, []byte("data one"), []byte("data 0ne")) })
		},
		"not enough disk space": func(_, to *pointNode) {
			to.setSpace(func() diskSpace { return diskSpace{size: 1 << 30, free: 1} })
		},
		"removed meanwhile": func(_, to *pointNode) {
			answers := []error{nil, errors.New("removed meanwhile")}
			to.agent.PermitPoint = func(context.Context, api.PointPermission) error {
				next := answers[0]
				answers = answers[1:]
				return next
			}
		},
	} {
		t.Run(want, func(t *testing.T) {
			from, to := newPointNode(t), newPointNode(t)
			from.sendsPointsTo(to, unaltered)
			must(t, from.save("p1", "one"))
			disturb(from, to)
			if _, err := from.sendPoint("p1", "data"); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("got the error %v", err)
			}
			to.has()
		})
	}
}
