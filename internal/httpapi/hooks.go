package httpapi

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"time"

	"github.com/containerd/errdefs"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/cluster/lib/parse"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/control/feature"
	"github.com/shoal-cluster/shoal/service/stacks/hookapi"
)

const (
	// maxWebhookBody is the maximum size of a webhook request body, which equals GitHub's payload limit. callTime is
	// how long the sender may take to send the body.
	maxWebhookBody = 25 << 20
	callTime       = 30 * time.Second
	// defaultWait and maxWait are the default and maximum time that a webhook caller waits for the result.
	defaultWait, maxWait = 30 * time.Minute, 24 * time.Hour
)

// hookCall handles a webhook call from anyone who knows the webhook's secret. The manager that receives the
// call checks the secret against its own copy of the cluster state, so unauthenticated calls never reach the
// leader.
func (s *server) hookCall(w http.ResponseWriter, r *request) error {
	id := r.named()
	var h *api.Hook
	state := s.awaitState(r.Context(), func(state *control.Control) (found bool) {
		h, found = state.View().Hooks.Get(id)
		return found
	})
	if state == nil {
		return errCannotAuthenticate
	}
	if h == nil {
		return errdefs.ErrNotFound.WithMessage(`there is no such webhook: "shoal hook ls" shows the URLs of all webhooks`)
	}
	if err := verifyCall(w, r, h); err != nil {
		return err
	}
	wait, err := waitOf(r)
	if err != nil {
		return err
	}
	call := feature.Input[endpoint.RecordWebhookCallParams, endpoint.None]{Ref: id}
	call.Params.Push = hookapi.IsPushEvent(r.Header)
	asCluster := &request{Request: r.WithContext(withCaller(r.Context(), caller{way: onSocket}))}
	asCluster.Header = nil
	round, err := askCluster(s, asCluster, endpoint.RecordWebhookCall, call)
	switch {
	case err != nil:
		return err
	case wait == 0:
		return writeHookResult(w, hookapi.Acknowledge(state, h))
	}
	ctx, cancel := context.WithTimeout(r.Context(), wait)
	defer cancel()
	return writeHookResult(w, hookapi.Wait(ctx, state, id, round))
}

func writeHookResult(w http.ResponseWriter, result api.HookResult) error {
	status := map[api.HookState]int{
		api.HookAccepted:  http.StatusAccepted,
		api.HookSucceeded: http.StatusOK,
		api.HookFailed:    http.StatusConflict,
		api.HookTimedOut:  http.StatusGatewayTimeout,
	}
	return writeJSON(w, status[result.State], result)
}

func verifyCall(w http.ResponseWriter, r *request, h *api.Hook) error {
	connection := http.NewResponseController(streaming(w))
	_ = connection.SetReadDeadline(time.Now().Add(callTime)) // Not all connections support deadlines, so the error is ignored.
	r.Body = http.MaxBytesReader(w, r.Body, maxWebhookBody)
	err := hookapi.Verify(r.Request, h.Secret.Reveal(), time.Now())
	if err == nil {
		// Read the rest of the body. It is only needed to check a signature, but some clients hang if the
		// call succeeds before they have sent the whole body.
		_, err = io.Copy(io.Discard, r.Body)
	}
	if errors.As(err, new(*http.MaxBytesError)) {
		return errCallTooLarge{}
	}
	if err != nil {
		return errdefs.ErrUnauthenticated.WithMessage(err.Error())
	}
	_ = connection.SetReadDeadline(time.Time{})
	if welcome := callerOf(r.Context()).welcome; welcome != nil {
		welcome()
	}
	return nil
}

// errCallTooLarge is the error for a webhook call whose body exceeds maxWebhookBody.
type errCallTooLarge struct{}

func (errCallTooLarge) Error() string {
	return fmt.Sprintf("the body of the webhook call is larger than %d MiB: send a smaller one, shoal does not use its content", maxWebhookBody>>20)
}

// waitOf returns how long a webhook caller wants to wait for the result, from the query parameter ?wait or
// ?wait=DURATION. It returns 0 if the parameter is absent.
func waitOf(r *request) (time.Duration, error) {
	query := r.URL.Query()
	text := query.Get("wait")
	switch on, err := parse.Bool(text); {
	case !query.Has("wait") || err == nil && !on:
		return 0, nil
	case text == "" || on:
		return defaultWait, nil
	default:
		wait, err := parse.Duration(text)
		if err != nil || wait <= 0 || wait > maxWait {
			return 0, invalid("invalid wait=%s: must be a duration such as 90s or 10m, at most %.0fh", text, maxWait.Hours())
		}
		return wait, nil
	}
}
