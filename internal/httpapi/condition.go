package httpapi

import (
	"encoding/json"
	"strconv"
	"strings"

	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/control/feature"
	"github.com/shoal-cluster/shoal/service/records/deployments"
	"github.com/shoal-cluster/shoal/service/records/releases"
)

// conditionHeader contains a precondition in the form STACK=INDEX: the request fails if
// the stack or the nodes have changed since that index was read. It is not part of
// Docker's API.
const conditionHeader = "Shoal-If-Index"

func (r *request) condition() (c control.Precondition, given bool, err error) {
	text := r.Header.Get(conditionHeader)
	if text == "" {
		return c, false, nil
	}
	stack, index, ok := strings.Cut(text, "=")
	n, err := strconv.ParseUint(index, 10, 64)
	if !ok || stack == "" || err != nil {
		return c, false, invalid("malformed %s header %q: the format is STACK=INDEX", conditionHeader, text)
	}
	return control.Precondition{Stack: stack, Index: n}, true, nil
}

// joinDeployment adds the deployment that api.DeploymentHeader names to the request's context. It returns an error if a
// later deployment has replaced that deployment.
func (r *request) joinDeployment() error {
	text := r.Header.Get(api.DeploymentHeader)
	if text == "" {
		return nil
	}
	stack, digits, _ := strings.CutLast(text, "=")
	number, err := strconv.ParseUint(digits, 10, 64)
	if stack == "" || err != nil {
		return invalid("malformed %s header %q: the format is STACK=NUMBER", api.DeploymentHeader, text)
	}
	ctx, err := r.control.WithDeployment(r.Context(), control.Deployment{Stack: stack, Number: number})
	r.Request = r.WithContext(ctx)
	return err
}

// takeAnswers adds the answers in api.AnsweredHeader to the request's context.
func (r *request) takeAnswers() error {
	text := r.Header.Get(api.AnsweredHeader)
	if text == "" {
		return nil
	}
	var answered api.Answered
	if err := json.Unmarshal([]byte(text), &answered); err != nil {
		return invalid("malformed %s header %.100q: it must be a JSON array of strings", api.AnsweredHeader, text)
	}
	r.Request = r.WithContext(control.WithAnswered(r.Context(), answered))
	return nil
}

// stackIndex returns the index that identifies the current version of a stack. If the request has a
// precondition that is not met, it fails.
func (s *server) stackIndex(r *request, in feature.Path) (endpoint.Index, error) {
	c, conditional, err := r.condition()
	if err != nil {
		return endpoint.Index{}, err
	}
	if conditional {
		if err := r.control.Holds(c); err != nil {
			return endpoint.Index{}, err
		}
	}
	v := r.control.View()
	index := endpoint.Index{Index: control.StackIndex(v, in.Ref), ClusterVersion: v.ClusterVersion()}
	if grant := r.control.Grant(); grant.May(access.Read, access.Services, in.Ref) || grant.LogOnly {
		order := releases.Stack(v, in.Ref)
		index.Winner, index.Removed, index.Preparing = order.Winner, order.Removed, r.control.IsPreparing(r.Context(), order)
		// A deployment that is submitted during this request must count as one or the other, so this needs a newer view.
		index.Deploying = deployments.InProgress(r.control.View(), in.Ref) != nil
	}
	return index, nil
}
