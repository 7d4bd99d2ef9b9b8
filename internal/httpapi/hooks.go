package httpapi

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"time"

	"github.com/containerd/errdefs"

	"shoal/internal/api"
	"shoal/internal/control"
	"shoal/service/hookapi"
)

const (
	// maxCall is what GitHub sends at most, and callTime how long a sender may take for it.
	maxCall  = 25 << 20
	callTime = 30 * time.Second
	// defaultWait and maxWait bound how long a caller waits for the result.
	defaultWait, maxWait = 30 * time.Minute, 24 * time.Hour
)

// hookCall answers everybody who knows a hook's secret. The manager that was asked checks that with its own copy of
// the state, so the leader never hears of others.
func (s *server) hookCall(w http.ResponseWriter, r *request) error {
	id := r.named()
	var h *api.Hook
	state := s.awaitState(r.Context(), func(state *control.Control) (found bool) {
		h, found = state.View().Hooks.Get(id)
		return found
	})
	if state == nil {
		return errNoGuard
	}
	if h == nil {
		return errdefs.ErrNotFound.WithMessage(`there is no such hook: "shoal hook ls" shows their addresses`)
	}
	if err := verifyCall(w, r, h); err != nil {
		return err
	}
	wait, err := waitOf(r)
	if err != nil {
		return err
	}
	asCluster := &request{Request: r.WithContext(withCaller(r.Context(), caller{way: onSocket}))}
	asCluster.Header = nil
	var round uint64
	answer, err := s.ask(asCluster, http.MethodPost, "/shoal/hooks/"+id+"/rounds", nil, nil)
	if err == nil {
		err = answer.read(&round)
	}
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
	_ = connection.SetReadDeadline(time.Now().Add(callTime)) // not all connections have one
	r.Body = http.MaxBytesReader(w, r.Body, maxCall)
	err := hookapi.Verify(r.Request, h.Secret.Reveal(), time.Now())
	if err == nil {
		// Only a signature needs the body, but some clients hang if a call succeeds before they have sent all of it.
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

// errCallTooLarge is the error of a call whose body exceeds maxCall.
type errCallTooLarge struct{}

func (errCallTooLarge) Error() string {
	return fmt.Sprintf("the body of the webhook call is larger than %d MiB: send a smaller one, shoal does not use its content", maxCall>>20)
}

// waitOf reads ?wait and ?wait=DURATION; 0 for neither.
func waitOf(r *request) (time.Duration, error) {
	query := r.URL.Query()
	switch text := query.Get("wait"); {
	case !query.Has("wait") || text == "0" || text == "false":
		return 0, nil
	case text == "" || text == "1" || text == "true":
		return defaultWait, nil
	default:
		wait, err := time.ParseDuration(text)
		if err != nil || wait <= 0 || wait > maxWait {
			return 0, invalid("invalid wait=%s: must be a duration such as 90s or 10m, at most %.0fh", text, maxWait.Hours())
		}
		return wait, nil
	}
}

// hookRound stores a call that a manager has checked.
func (s *server) hookRound(w http.ResponseWriter, r *request) error {
	round, err := hookapi.Call(r.Context(), r.control, r.named())
	return respond(w, round, err)
}
