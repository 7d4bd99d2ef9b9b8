package httpapi

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/service/control/feature"
)

// askCluster sends a sub-request to the cluster API on behalf of a client. It is used when the client's
// request concerns both the cluster and this machine, and therefore cannot be forwarded to the leader as a
// whole.
func askCluster[Params, Body, Response any](
	s *server, r *request, e endpoint.Endpoint[Params, Body, Response], in feature.Input[Params, Body],
) (Response, error) {
	var response Response
	part, err := newPart(r.Context(), e.Spec, in)
	if err != nil {
		return response, fmt.Errorf("ask the cluster: %w", err)
	}
	err = s.dispatchPart(r, part, &response)
	return response, err
}

// askForNode fetches a node from the cluster through Docker's node inspect endpoint, as a sub-request of a
// client's request.
func (s *server) askForNode(r *request, id string) (swarm.Node, error) {
	inspect := &endpoint.Spec{Method: http.MethodGet, Path: "/nodes/{id}"}
	return askCluster(s, r, endpoint.Endpoint[endpoint.None, endpoint.None, swarm.Node]{Spec: inspect}, feature.Path{Ref: id})
}

// newPart builds the HTTP sub-request that calls an API endpoint on behalf of a client's request.
func newPart[Params, Body any](ctx context.Context, e *endpoint.Spec, in feature.Input[Params, Body]) (*http.Request, error) {
	query, header, err := endpoint.EncodeParams(in.Params)
	if err != nil {
		return nil, err
	}
	var body []byte
	if _, empty := any(in.Body).(endpoint.None); !empty {
		if body, err = json.Marshal(in.Body); err != nil {
			return nil, err
		}
		header.Set("Content-Type", "application/json")
	}
	part, err := http.NewRequestWithContext(context.WithValue(ctx, partKey{}, true), e.Method, e.PathTo(in.Ref), bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	part.URL.RawQuery = query.Encode()
	part.Header = header
	return part, nil
}

// dispatchPart sends a sub-request on behalf of the client request r, and decodes the response. The
// sub-request carries the same precondition and deployment headers as r.
func (s *server) dispatchPart(r *request, part *http.Request, response any) error {
	for _, name := range []string{conditionHeader, api.DeploymentHeader} {
		if values := r.Header.Values(name); len(values) > 0 {
			part.Header[name] = values
		}
	}
	if r.isStale {
		part.Header.Set(endpoint.AllowStaleHeader, "true")
	}
	a := &answer{header: http.Header{}}
	if err := s.dispatch(a, part); err != nil {
		return err
	}
	if _, empty := response.(*endpoint.None); empty && !a.failed() {
		return nil
	}
	return a.read(response)
}

// partKey is the context key that marks sub-requests. Only the enclosing request is recorded in the audit log.
type partKey struct{}

// answer buffers an HTTP response, so that it can be decoded here or passed on to the client.
type answer struct {
	header http.Header
	status int
	body   bytes.Buffer
}

func (a *answer) Header() http.Header { return a.header }

func (a *answer) WriteHeader(status int) {
	if a.status == 0 {
		a.status = status
	}
}

func (a *answer) Write(p []byte) (int, error) {
	a.WriteHeader(http.StatusOK)
	return a.body.Write(p)
}

func (a *answer) failed() bool { return a.status >= http.StatusBadRequest }

// pass sends the buffered HTTP response to the client.
func (a *answer) pass(w http.ResponseWriter) error {
	if a.status == 0 {
		return nil
	}
	if a.body.Len() > 0 {
		w.Header().Set("Content-Type", "application/json")
	}
	w.WriteHeader(a.status)
	_, err := io.Copy(w, &a.body)
	return err
}

// read decodes a successful response into the given value, and returns an error response as an error.
func (a *answer) read(into any) error {
	if a.failed() {
		refusal := &clusterRefusal{a}
		return api.WithSentReason(refusal, refusal.response().SentReason())
	}
	if err := json.Unmarshal(a.body.Bytes(), into); err != nil {
		return fmt.Errorf("read the cluster's answer: %w", err)
	}
	return nil
}

// clusterRefusal is an error response from the cluster API. The client gets the same status, message and reason.
type clusterRefusal struct{ answer *answer }

func (e *clusterRefusal) Error() string { return e.response().Message }

func (e *clusterRefusal) response() api.ErrorResponse {
	var body api.ErrorResponse
	if json.Unmarshal(e.answer.body.Bytes(), &body) != nil || body.Message == "" {
		return api.ErrorResponse{Message: http.StatusText(e.answer.status)}
	}
	return body
}

// managing reports whether this node is an active manager and can therefore send requests to the cluster API.
func (s *server) managing() bool {
	st := s.node.Status()
	return st.ControlAvailable && st.State == swarm.LocalNodeStateActive
}

func (s *server) inCluster() bool {
	st := s.node.Status().State
	return st != "" && st != swarm.LocalNodeStateInactive
}
