package httpapi

import (
	"bytes"
	"context"
	"encoding/json"
	"net/http"
	"net/url"
	"strings"

	"github.com/containerd/errdefs"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
)

// hideSecretVariables keeps the values of variables from secrets out of the engine's answer, unless the caller has the
// admin role. It matches paths as the engine does, which accepts more spellings than shoal's own routes.
func (t *translation) hideSecretVariables(path string) error {
	if t.own == nil || t.Method != http.MethodGet || t.own.MayEverything() == nil {
		return nil
	}
	switch {
	case matchPath("/containers/*/json", path):
		edit := t.edit
		t.edit = func(ctx context.Context, answer []byte) []byte {
			if edit != nil {
				answer = edit(ctx, answer)
			}
			return withoutHealthOutput(withSecretReferences(answer))
		}
	case matchPath("/containers/*/top", path) && t.URL.RawQuery != "":
		return t.refuseProcessOptions(strings.TrimSuffix(path, "/top"))
	}
	return nil
}

// refuseProcessOptions refuses "docker top" with options for ps, some of which print the environment of processes.
func (t *translation) refuseProcessOptions(containerPath string) error {
	var found struct {
		Config struct{ Labels map[string]string }
	}
	inspect := url.URL{Path: containerPath + "/json"}
	if err := t.engine.getJSON(t.Context(), inspect.EscapedPath(), &found); err != nil {
		return err
	}
	if found.Config.Labels[api.SecretVariablesLabel] == "" {
		return nil
	}
	return errdefs.ErrPermissionDenied.WithMessage(
		"the container has secrets in its environment, so options for ps require the admin role: leave out the options")
}

// withoutHealthOutput removes the output of health checks from the description of a task's container, because it may
// contain secrets. The task's error has the last line, which the node has redacted.
func withoutHealthOutput(answer []byte) []byte {
	var container, state, health map[string]json.RawMessage
	var log []map[string]json.RawMessage
	hasOutput := bytes.Contains(answer, []byte(taskLabel)) &&
		json.Unmarshal(answer, &container) == nil &&
		json.Unmarshal(container["State"], &state) == nil &&
		json.Unmarshal(state["Health"], &health) == nil &&
		json.Unmarshal(health["Log"], &log) == nil
	if !hasOutput {
		return answer
	}
	for _, run := range log {
		if run != nil {
			run["Output"] = raw(secret.Placeholder)
		}
	}
	health["Log"] = raw(log)
	state["Health"] = raw(health)
	container["State"] = raw(state)
	return raw(container)
}

// withSecretReferences replaces the values from secrets in the description of a container with their references.
func withSecretReferences(answer []byte) []byte {
	if !bytes.Contains(answer, []byte(api.SecretVariablesLabel)) {
		return answer
	}
	var container, config map[string]json.RawMessage
	var labels, references map[string]string
	var env []string
	isOurs := json.Unmarshal(answer, &container) == nil &&
		json.Unmarshal(container["Config"], &config) == nil &&
		json.Unmarshal(config["Env"], &env) == nil &&
		json.Unmarshal(config["Labels"], &labels) == nil &&
		json.Unmarshal([]byte(labels[api.SecretVariablesLabel]), &references) == nil
	if !isOurs {
		return answer
	}
	for i, pair := range env {
		if name, _, _ := strings.Cut(pair, "="); references[name] != "" {
			env[i] = name + "=" + references[name]
		}
	}
	config["Env"] = raw(env)
	container["Config"] = raw(config)
	return raw(container)
}
