package httpapi

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"strings"

	"github.com/containerd/errdefs"
	dockerevents "github.com/docker/docker/api/types/events"
	"github.com/docker/docker/api/types/filters"

	"github.com/shoal-cluster/shoal/service/rules/masking"
)

// A caller who may not deploy a stack does not see the values in its environments, commands and configs. Responses about
// the cluster are masked in writeJSON, and those of the engine in engine.pass and in the stream of events. Not every
// container names its stack, so the engine's values are only for callers who see those of all stacks.

// hidesValues reports whether there are values that the caller may not see.
func (r *request) hidesValues() bool { return r.own != nil && !r.own.SeesAllValues() }

// masked returns a response about the cluster as the caller may see it.
func (r *request) masked(response any) any {
	switch {
	case !r.hidesValues():
		return response
	case r.control != nil: // This is the state that the response was made from.
		return masking.Response(response, r.control)
	}
	return masking.Response(response, r.own)
}

// maskEngineResponse returns the engine's description of containers, images or volumes as the caller may see it.
func (r *request) maskEngineResponse(response []byte) []byte {
	if !r.hidesValues() {
		return response
	}
	return masking.EngineResponse(response)
}

// hideValues masks the engine's responses that describe containers, images or volumes.
func (t *translation) hideValues(path string) error {
	if !t.hidesValues() || t.Method != http.MethodGet {
		return nil
	}
	if matchPath("/images/*/attestations", path) {
		return errdefs.ErrPermissionDenied.WithMessage("attestations can contain the arguments of a build, so they require a role that may deploy")
	}
	if f, err := t.filters(); err == nil { // The engine rejects invalid filters with its own message.
		if err := t.refuseHiddenLabels(f); err != nil {
			return err
		}
	}
	part := strings.Split(strings.Trim(path, "/"), "/")
	if last := part[len(part)-1]; part[0] != "volumes" && last != "json" && last != "history" && last != "df" {
		return nil
	}
	edit := t.edit
	t.edit = func(ctx context.Context, answer []byte) []byte {
		if edit != nil {
			answer = edit(ctx, answer)
		}
		return masking.EngineResponse(answer)
	}
	return nil
}

// refuseHiddenLabels refuses a filter for the engine that would confirm a guess of a hidden value.
func (r *request) refuseHiddenLabels(f filters.Args) error {
	for _, label := range f.Get("label") {
		if name, _, hasValue := strings.Cut(label, "="); hasValue && masking.HidesLabel(name) && r.hidesValues() {
			return errdefs.ErrPermissionDenied.WithMessage(
				fmt.Sprintf("the value of label %.100s requires a role that may deploy: filter by the name of the label only", name))
		}
	}
	return nil
}

// withoutLabelValues masks the labels in an event of the engine. It returns nil if the event is unreadable.
func withoutLabelValues(line []byte) []byte {
	var message dockerevents.Message
	var event map[string]json.RawMessage
	if json.Unmarshal(line, &message) != nil || json.Unmarshal(line, &event) != nil {
		return nil
	}
	if message.Type != dockerevents.ContainerEventType && message.Type != dockerevents.ImageEventType {
		return line
	}
	message.Actor.Attributes = masking.EventAttributes(message.Actor.Attributes)
	event["Actor"] = raw(message.Actor)
	return raw(event)
}
